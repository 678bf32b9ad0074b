package clients

import (
	"net/netip"
	"sync"

	"zebu/conf"
)

// addressLimit limits the number of connections from one client address to each port
// (maxClientCnxns) and the total number (maxCnxns).
type addressLimit struct {
	perAddr, total int // 0: no limit

	mu    sync.Mutex
	count map[origin]int
	all   int
}

// origin is what maxClientCnxns limits: the connections from one address to one port.
type origin struct {
	addr netip.Addr
	port *port
}

func newAddressLimit(l conf.Limits) *addressLimit {
	return &addressLimit{perAddr: l.MaxClientCnxns, total: l.MaxCnxns, count: map[origin]int{}}
}

// acquire counts a new connection. It fails if a limit is reached.
func (l *addressLimit) acquire(from origin) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.perAddr > 0 && l.count[from] >= l.perAddr {
		return errAddressFull
	}
	if l.total > 0 && l.all >= l.total {
		return errServerFull
	}
	l.count[from]++
	l.all++
	return nil
}

func (l *addressLimit) release(from origin) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all--
	l.count[from]--
	if l.count[from] == 0 {
		delete(l.count, from)
	}
}

func (l *addressLimit) inUse() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(l.all)
}
