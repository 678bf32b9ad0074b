package discovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func testZone(t *testing.T, f *testTree) *zone {
	t.Helper()
	c, _ := f.catalog(allPlaces...)
	return &zone{c: c, o: &Options{Datacenter: "dc1", TTL: 2 * time.Second, DNS: "127.0.0.1:8600"}}
}

// ask returns the answer as text: the response code, the answers and the additional records,
// sorted.
func (z *zone) ask(t *testing.T, name, kind string) string {
	t.Helper()
	r := new(dns.Msg).SetQuestion(name, dns.StringToType[kind])
	m := z.answer(r, dns.MaxMsgSize)
	_, err := m.Pack()
	assert.NoError(t, err, "%s %s", name, kind)
	if m.Rcode != dns.RcodeRefused && (len(m.Answer) == 0) != (len(m.Ns) == 1) {
		t.Errorf("%s %s: %d answers, but %v", name, kind, len(m.Answer), m.Ns)
	}
	text := []string{dns.RcodeToString[m.Rcode]}
	for _, section := range [][]dns.RR{m.Answer, m.Extra} {
		var records []string
		for _, rr := range section {
			records = append(records, strings.Join(strings.Fields(rr.String())[3:], " "))
		}
		slices.Sort(records)
		text = append(text, records...)
	}
	return strings.Join(text, ", ")
}

func TestDNS(t *testing.T) {
	f := newTestTree(t)
	f.create("/services/Web/a", curator("192.0.2.10", "80", `,"payload":{"metadata":{"blue":"","version":"1.0"}}`))
	f.create("/services/Web/b", curator("192.0.2.10", "81"))
	f.create("/services/Web/c", curator("2001:db8::1", "80"))
	f.create("/services/Web/d", curator("192.0.2.11", "80", `,"enabled":false`))
	f.create("/services/off/a", curator("192.0.2.11", "80", `,"enabled":false`))
	f.create("/services/named/a", curator("host.example.com", "80"))
	f.create("/services/bad/a", curator("no host", "80"))
	f.create("/services/v4/a", curator("192.0.2.10", "0"))
	f.create("/dubbo/org.apache.Demo/providers/dubbo%3A%2F%2F192.0.2.1%3A20880%2Forg.apache.Demo%3Fgroup%3Dg%26weight%3D7", "")
	f.create("/services/demo/a", curator("192.0.2.99", "80", `,"payload":{"metadata":{"org.apache":""}}`))
	z := testZone(t, f)
	const web, web6 = "A 192.0.2.10", "AAAA 2001:db8::1"
	const srvA, srvB = "SRV 1 100 80 c000020a.addr.dc1.consul.", "SRV 1 100 81 c000020a.addr.dc1.consul."
	for _, c := range [][3]string{
		{"web.service.consul.", "A", "NOERROR, " + web},
		{"WEB.Service.DC1.Consul.", "A", "NOERROR, " + web},
		{"web.service.dc1.dc.consul.", "AAAA", "NOERROR, " + web6},
		{"web.service.dc2.consul.", "A", "NXDOMAIN"},
		{"web.service.dc2.dc.consul.", "A", "NXDOMAIN"},
		{"web.service.consul.", "TXT", "NOERROR"},
		{"web.service.consul.", "ANY", `NOERROR, HINFO "RFC8482" ""`},
		{"web.service.consul.", "SRV", "NOERROR, SRV 1 100 80 20010db8000000000000000000000001.addr.dc1.consul., " + srvA + ", " + srvB + ", " + web + ", " + web6},
		{"blue.web.service.consul.", "SRV", "NOERROR, " + srvA + ", " + web},
		{"version=1.0.web.service.consul.", "A", "NOERROR, " + web},
		{"0.web.service.consul.", "A", "NOERROR"},
		{"green.web.service.consul.", "A", "NXDOMAIN"},
		{"_web._tcp.service.consul.", "SRV", "NOERROR, SRV 1 100 80 20010db8000000000000000000000001.addr.dc1.consul., " + srvA + ", " + srvB + ", " + web + ", " + web6},
		{"_web._blue.service.consul.", "SRV", "NOERROR, " + srvA + ", " + web},
		{"_tcp.service.consul.", "SRV", "NOERROR"},
		{"off.service.consul.", "A", "NXDOMAIN"},
		{"missing.service.consul.", "A", "NXDOMAIN"},
		{"v4.service.consul.", "AAAA", "NOERROR"},
		{"v4.service.consul.", "SRV", "NOERROR"},
		{"named.service.consul.", "A", "NOERROR, CNAME host.example.com."},
		{"named.service.consul.", "SRV", "NOERROR, SRV 1 100 80 host.example.com."},
		{"bad.service.consul.", "A", "NOERROR"},
		{"bad.service.consul.", "SRV", "NOERROR"},
		{"org.apache.demo.service.consul.", "A", "NOERROR, A 192.0.2.1"},
		{"group=g.org.apache.demo.service.consul.", "A", "NOERROR, A 192.0.2.1"},
		{"_org.apache.demo._tcp.service.consul.", "SRV", "NOERROR, SRV 1 7 20880 c0000201.addr.dc1.consul., A 192.0.2.1"},
		{"apache.demo.service.consul.", "A", "NOERROR"},
		{"demo.service.consul.", "A", "NOERROR, A 192.0.2.99"},
		{"service.consul.", "A", "NOERROR"},
		{"dc1.consul.", "NS", "NOERROR"},
		{"dc.consul.", "NS", "NOERROR"},
		{"addr.dc1.consul.", "A", "NOERROR"},
		{"c000020a.addr.dc1.consul.", "A", "NOERROR, " + web},
		{"c000020a.addr.consul.", "AAAA", "NOERROR"},
		{"20010db8000000000000000000000001.addr.dc1.consul.", "AAAA", "NOERROR, " + web6},
		{"x.addr.dc1.consul.", "A", "NXDOMAIN"},
		{"c0.addr.dc1.consul.", "A", "NXDOMAIN"},
		{"a.c000020a.addr.dc1.consul.", "A", "NXDOMAIN"},
		{"host.node.consul.", "A", "NXDOMAIN"},
		{"name.query.consul.", "A", "NXDOMAIN"},
		{"consul.", "SOA", "NOERROR, SOA ns.consul. hostmaster.consul. 1 3600 600 86400 2"},
		{"consul.", "NS", "NOERROR, NS ns.consul., A 127.0.0.1"},
		{"ns.consul.", "A", "NOERROR, A 127.0.0.1"},
		{"consul.", "AXFR", "REFUSED"},
		{"consul.", "IXFR", "REFUSED"},
		{"example.com.", "A", "REFUSED"},
		{".", "NS", "REFUSED"},
		{"10.2.0.192.in-addr.arpa.", "PTR", "REFUSED"},
	} {
		if got := z.ask(t, c[0], c[1]); got != c[2] {
			t.Errorf("%s %s: %s\ninstead of %s", c[0], c[1], got, c[2])
		}
	}
}

func TestDNSTruncation(t *testing.T) {
	f := newTestTree(t)
	for i := range 300 {
		f.create(fmt.Sprintf("/services/web/%d", i), curator(fmt.Sprintf("192.0.%d.%d", 2+i/200, i%200), "80"))
	}
	z := testZone(t, f)
	for _, c := range []struct {
		size, edns, least, most int
		kind                    uint16
		truncated               bool
	}{
		{512, 0, 25, 32, dns.TypeA, true}, {4096, 4096, 200, 256, dns.TypeA, true}, {8192, 8192, 300, 300, dns.TypeA, false},
		{512, 0, 5, 15, dns.TypeSRV, true}, {dns.MaxMsgSize, 0, 300, 300, dns.TypeSRV, false},
	} {
		r := new(dns.Msg).SetQuestion("web.service.consul.", c.kind)
		if c.edns > 0 {
			r.SetEdns0(uint16(c.edns), false)
		}
		m := z.answer(r, c.size)
		b, err := m.Pack()
		require.NoError(t, err, "%+v", c)
		assert.LessOrEqual(t, len(b), c.size, "%+v", c)
		assert.GreaterOrEqual(t, len(m.Answer), c.least, "%+v", c)
		assert.LessOrEqual(t, len(m.Answer), c.most, "%+v", c)
		assert.Equal(t, c.truncated, m.Truncated, "%+v", c)
		assert.Equal(t, c.edns > 0, m.IsEdns0() != nil, "%+v", c)
	}
}

func TestDNSHeader(t *testing.T) {
	z := testZone(t, newTestTree(t))
	r := new(dns.Msg).SetQuestion("consul.", dns.TypeSOA)
	m := z.answer(r, 512)
	assert.True(t, m.Authoritative)
	assert.False(t, m.RecursionAvailable)
	assert.EqualValues(t, 2, m.Answer[0].Header().Ttl)
	r.SetEdns0(1232, false)
	r.IsEdns0().SetVersion(1)
	m = z.answer(r, 512)
	assert.Equal(t, dns.RcodeBadVers, m.Rcode)
	r = new(dns.Msg).SetNotify("consul.")
	m = z.answer(r, 512)
	assert.Equal(t, dns.RcodeNotImplemented, m.Rcode)
	r = new(dns.Msg).SetQuestion("consul.", dns.TypeSOA)
	r.Question[0].Qclass = dns.ClassCHAOS
	m = z.answer(r, 512)
	assert.Equal(t, dns.RcodeRefused, m.Rcode)
}
