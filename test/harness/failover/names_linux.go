package failover

import (
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/miekg/dns"

	"zebu/test/harness/peers"
)

// nameServer resolves the names of the members. A hosts file would not do, because Go's resolver
// keeps it for five seconds.
type nameServer struct{ addrs sync.Map }

// startNameServer starts a name server for all programs of the run. It writes a file into dir.
func startNameServer(dir string) *nameServer {
	addr, file := peers.RouterAddr(1), filepath.Join(dir, "resolv.conf")
	check(os.WriteFile(file, []byte("nameserver "+addr+"\n"), 0o644))
	check(syscall.Mount(file, "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	conn, err := net.ListenPacket("udp", addr+":53")
	check(err)
	s := new(nameServer)
	go func() { check(dns.ActivateAndServe(nil, conn, s)) }()
	return s
}

func (s *nameServer) set(name, addr string) { s.addrs.Store(dns.Fqdn(name), net.ParseIP(addr)) }

func (s *nameServer) remove(name string) { s.addrs.Delete(dns.Fqdn(name)) }

// ServeDNS implements [dns.Handler].
func (s *nameServer) ServeDNS(w dns.ResponseWriter, request *dns.Msg) {
	reply, q := new(dns.Msg).SetReply(request), request.Question[0]
	reply.Authoritative = true
	if addr, known := s.addrs.Load(q.Name); !known {
		reply.Rcode = dns.RcodeNameError
	} else if q.Qtype == dns.TypeA {
		header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 1}
		reply.Answer = []dns.RR{&dns.A{Hdr: header, A: addr.(net.IP)}}
	}
	_ = w.WriteMsg(reply) // the resolver asks again
}
