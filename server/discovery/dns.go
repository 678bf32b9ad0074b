package discovery

import (
	"context"
	"iter"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
)

const (
	// maxUDP is the size of the largest answer over UDP. A client has to ask for more than 512
	// bytes with EDNS.
	maxUDP = 8192
	// minRecordSize is the size of the shortest record in an answer.
	minRecordSize = 16
)

// zone answers DNS questions.
type zone struct {
	c         *Catalog
	o         *Options
	questions atomic.Int64
}

// ServeDNS implements [dns.Handler].
func (z *zone) ServeDNS(w dns.ResponseWriter, r *dns.Msg) {
	z.questions.Add(1)
	size := dns.MaxMsgSize
	if w.LocalAddr().Network() == "udp" {
		size = dns.MinMsgSize
		if opt := r.IsEdns0(); opt != nil {
			size = min(max(size, int(opt.UDPSize())), maxUDP)
		}
	}
	z.c.sync(context.Background())
	_ = w.WriteMsg(z.answer(r, size)) // the client asks again
}

// answer returns the answer to a message in at most size bytes.
func (z *zone) answer(r *dns.Msg, size int) *dns.Msg {
	m := new(dns.Msg).SetReply(r)
	m.Authoritative = true
	if opt := r.IsEdns0(); opt != nil {
		m.SetEdns0(maxUDP, opt.Do())
		if opt.Version() != 0 {
			m.Rcode = dns.RcodeBadVers
			return m
		}
	}
	if len(r.Question) != 1 { // package dns checks only the number in the header
		m.Rcode = dns.RcodeFormatError
		return m
	}
	q := r.Question[0]
	name := strings.ToLower(q.Name)
	switch {
	case r.Opcode != dns.OpcodeQuery:
		m.Rcode = dns.RcodeNotImplemented
	case q.Qclass != dns.ClassINET, q.Qtype == dns.TypeAXFR, q.Qtype == dns.TypeIXFR,
		!dns.IsSubDomain(domain+".", name):
		m.Authoritative, m.Rcode = false, dns.RcodeRefused
	case !z.c.isSynchronised():
		m.Authoritative, m.Rcode = false, dns.RcodeServerFailure
	case q.Qtype == dns.TypeANY:
		// RFC 8482: a minimal answer, because a full one would allow amplification attacks.
		m.Answer = []dns.RR{&dns.HINFO{Hdr: z.header(q.Name, dns.TypeHINFO), Cpu: "RFC8482"}}
	default:
		labels := dns.SplitDomainName(name)
		z.resolve(m, q, labels[:len(labels)-1], size/minRecordSize)
		if len(m.Answer) == 0 {
			m.Ns = []dns.RR{z.soa()}
		}
	}
	truncate(m, size)
	return m
}

// resolve adds the records for a name in the zone. It stops when it has more than limit records.
func (z *zone) resolve(m *dns.Msg, q dns.Question, labels []string, limit int) {
	kind, labels := parseName(labels, strings.ToLower(z.o.Datacenter))
	var found []*Instance
	if kind == serviceName {
		found, kind = z.c.lookup(labels)
	}
	switch kind {
	case unknownName:
		m.Rcode = dns.RcodeNameError
	case zoneName:
		z.addZoneRecords(m, q)
	case serverName:
		z.addAddress(m, q, z.o.nameServer())
	case addressName:
		if a, ok := parseAddress(labels[0]); ok {
			z.addAddress(m, q, a)
		} else {
			m.Rcode = dns.RcodeNameError
		}
	case serviceName:
		if q.Qtype == dns.TypeSRV {
			z.addSRV(m, q, found, limit)
		} else {
			z.addHosts(m, q, found, limit)
		}
	}
}

// addZoneRecords adds the records of the zone itself.
func (z *zone) addZoneRecords(m *dns.Msg, q dns.Question) {
	switch q.Qtype {
	case dns.TypeSOA:
		m.Answer = []dns.RR{z.soa()}
	case dns.TypeNS:
		ns := "ns." + domain + "."
		m.Answer = []dns.RR{&dns.NS{Hdr: z.header(q.Name, dns.TypeNS), Ns: ns}}
		if a := z.o.nameServer(); a.IsValid() {
			m.Extra = append(m.Extra, z.address(ns, a))
		}
	}
}

// soa returns the record that says how long a missing name may be cached.
func (z *zone) soa() dns.RR {
	return &dns.SOA{
		Hdr:     z.header(domain+".", dns.TypeSOA),
		Ns:      "ns." + domain + ".",
		Mbox:    "hostmaster." + domain + ".",
		Serial:  1,
		Refresh: 3600,
		Retry:   600,
		Expire:  86400,
		Minttl:  z.ttl(),
	}
}

func (z *zone) ttl() uint32 { return uint32(z.o.TTL / time.Second) }

func (z *zone) header(name string, kind uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: z.ttl()}
}

// address returns an A or AAAA record.
func (z *zone) address(name string, a netip.Addr) dns.RR {
	if a.Is4() {
		return &dns.A{Hdr: z.header(name, dns.TypeA), A: a.AsSlice()}
	}
	return &dns.AAAA{Hdr: z.header(name, dns.TypeAAAA), AAAA: a.AsSlice()}
}

// addAddress adds the address if it is of the type that the question is about.
func (z *zone) addAddress(m *dns.Msg, q dns.Question, a netip.Addr) {
	if (a.Is4() && q.Qtype == dns.TypeA) || (a.Is6() && q.Qtype == dns.TypeAAAA) {
		m.Answer = append(m.Answer, z.address(q.Name, a))
	}
}

// addHosts adds each address of the instances once. Only if all instances have host names, it adds
// one of these as a CNAME, because a CNAME must be the only record.
func (z *zone) addHosts(m *dns.Msg, q dns.Question, instances []*Instance, limit int) {
	var first, last netip.Addr
	name := ""
	for i := range roundRobin(instances) { // sorted by address
		switch {
		case i.ip.IsValid():
			if i.ip == last || i.ip == first {
				continue
			}
			last = i.ip
			if !first.IsValid() {
				first = i.ip
			}
			z.addAddress(m, q, i.ip)
		case name == "" && isHostName(i.Address):
			name = i.Address
		}
		if len(m.Answer) > limit {
			break
		}
	}
	wantsAddress := q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeCNAME
	if !first.IsValid() && name != "" && wantsAddress {
		alias := &dns.CNAME{Hdr: z.header(q.Name, dns.TypeCNAME), Target: dns.Fqdn(name)}
		m.Answer = []dns.RR{alias}
	}
	shuffle(m.Answer)
}

// addSRV adds an SRV record for each instance with a port, and the addresses of the targets.
func (z *zone) addSRV(m *dns.Msg, q dns.Question, instances []*Instance, limit int) {
	added := map[netip.Addr]struct{}{}
	for i := range roundRobin(instances) {
		if i.Port == 0 || (!i.ip.IsValid() && !isHostName(i.Address)) {
			continue
		}
		target := dns.Fqdn(i.Address)
		if i.ip.IsValid() {
			datacenter := strings.ToLower(z.o.Datacenter)
			target = addressLabel(i.ip) + ".addr." + datacenter + "." + domain + "."
			if _, done := added[i.ip]; !done {
				added[i.ip] = struct{}{}
				m.Extra = append(m.Extra, z.address(target, i.ip))
			}
		}
		m.Answer = append(m.Answer, &dns.SRV{
			Hdr:      z.header(q.Name, dns.TypeSRV),
			Priority: 1,
			Weight:   uint16(i.Weight),
			Port:     uint16(i.Port),
			Target:   target,
		})
		if len(m.Answer) > limit {
			break
		}
	}
	shuffle(m.Answer)
}

// roundRobin yields all instances in their order, but begins with a random one. So each instance of
// a large service is in an answer equally often, and the cost of an answer does not depend on their
// number.
func roundRobin(all []*Instance) iter.Seq[*Instance] {
	return func(yield func(*Instance) bool) {
		first := rand.IntN(max(1, len(all)))
		for n := range all {
			if !yield(all[(first+n)%len(all)]) {
				return
			}
		}
	}
}

func shuffle(records []dns.RR) {
	rand.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
}

// truncate removes records until the message has at most size bytes. It is marked as truncated only
// if it has lost answers: clients can ask for the additional records.
func truncate(m *dns.Msg, size int) {
	answers := len(m.Answer)
	m.Truncate(size)
	m.Truncated = len(m.Answer) < answers
}

// isHostName reports whether a name can be the target of a record.
func isHostName(name string) bool {
	for _, c := range []byte(name) {
		isLetter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
		isDigit := c >= '0' && c <= '9'
		if !isLetter && !isDigit && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	_, ok := dns.IsDomainName(name)
	return ok
}
