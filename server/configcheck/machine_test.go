package configcheck

import (
	"net"
	"testing"

	"zebu/conf"
)

// TestCheckNames checks host names without an address: they are an error if the name does not
// exist, and a warning if the lookup fails.
func TestCheckNames(t *testing.T) {
	port := conf.Port{Key: "clientPort", Addr: conf.Address("zk1", 2181)}
	for _, unknown := range []bool{true, false} {
		m := &machineCheck{c: &conf.Config{}}
		for range 2 { // a server has several ports with the same host name
			m.reportPort(port, &net.OpError{Op: "listen", Err: &net.DNSError{Err: "no answer", Name: "zk1", IsNotFound: unknown}})
		}
		if len(m.errs) == 1 != unknown || len(m.c.Warnings()) > 0 == unknown {
			t.Errorf("unknown %v: faults %v, warnings %v; "+
				"want one fault if it is unknown, and else a warning",
				unknown, m.errs, m.c.Warnings())
		}
	}
}
