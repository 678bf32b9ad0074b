package recipes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"
)

// lookupTimeout is the timeout for resolving all names.
const lookupTimeout = 3 * time.Second

// checkAddresses refuses a chroot, which go-zookeeper would ignore. It removes the chroot "/".
func checkAddresses(servers []string) (addresses []string, err error) {
	for _, s := range servers {
		address, chroot, _ := strings.Cut(s, "/")
		if chroot != "" {
			return nil, fmt.Errorf("connect to %q: a chroot is not supported: write %q, and begin "+
				"the path of each recipe with %q", s, address, "/"+chroot)
		}
		addresses = append(addresses, address)
	}
	return addresses, nil
}

// hosts is a zk.HostProvider that tries the servers in random order. After all have failed, it
// resolves their names again, so that it finds servers whose address has changed.
type hosts struct {
	lookup func(ctx context.Context, host string) ([]string, error)

	mu      sync.Mutex
	servers []string          // as passed to Init
	list    []string          // addresses
	names   map[string]string // for each address, its host in servers
	next    int
	tried   int // attempts since the last connection, or since all had been tried
}

// Init implements zk.HostProvider.
func (h *hosts) Init(servers []string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.servers = servers
	return h.resolve()
}

// resolve replaces the list. It skips names that cannot be resolved, unless none can be. The caller
// holds h.mu.
func (h *hosts) resolve() error {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	var list []string
	names := map[string]string{}
	var failed error
	for _, s := range h.servers {
		host, port, err := net.SplitHostPort(s)
		if err != nil {
			return err
		}
		found, err := h.lookup(ctx, host)
		if err != nil {
			failed = err
		}
		for _, a := range found {
			address := net.JoinHostPort(a, port)
			list, names[address] = append(list, address), host
		}
	}
	if len(list) == 0 {
		return fmt.Errorf("no address of %v: %w", h.servers, failed)
	}
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	h.list, h.names, h.next = list, names, 0
	return nil
}

// name returns the host that has resolved to an address from Next.
func (h *hosts) name(address string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.names[address]
}

// Len implements zk.HostProvider.
func (h *hosts) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.list)
}

// Next implements zk.HostProvider. If all servers have been tried, retryStart is true, and
// go-zookeeper pauses.
func (h *hosts) Next() (server string, retryStart bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.tried >= len(h.list) {
		_ = h.resolve() // if that fails, keep the old addresses
		h.tried, retryStart = 0, true
	}
	server = h.list[h.next%len(h.list)]
	h.next++
	h.tried++
	return server, retryStart
}

// Connected implements zk.HostProvider.
func (h *hosts) Connected() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tried = 0
}
