//go:build !linux

package zebutest

import (
	"fmt"
	"net"
	"sync"
)

// reservedPorts finds ports for servers. This system cannot keep a port without listening on it, so
// another program may take it while its server is stopped.
type reservedPorts struct{ addrs []string }

// inUse has the addresses of all reservedPorts, so that servers of one process never share one.
var inUse sync.Map

// reserve returns a free address.
func (p *reservedPorts) reserve() (string, error) {
	for {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return "", fmt.Errorf("reserve a port: %w", err)
		}
		defer l.Close() // only at the return, so that each try gets another port
		addr := l.Addr().String()
		if _, taken := inUse.LoadOrStore(addr, true); !taken {
			p.addrs = append(p.addrs, addr)
			return addr, nil
		}
	}
}

func (p *reservedPorts) release() {
	for _, addr := range p.addrs {
		inUse.Delete(addr)
	}
}
