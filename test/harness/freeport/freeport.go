// Package freeport finds free TCP ports for servers that tests and benchmarks start.
//
// A port from the kernel (listen on port 0, then close) is not safe. Before the server listens on
// it, or while the server restarts, the kernel may give it to another program, also for an outgoing
// connection.
//
// The ports of this package are from 10240 to 19999. Linux uses ports from 32768 on for outgoing
// connections (net.ipv4.ip_local_port_range), and etcd's test suites use ports from 20000 on. A
// process gets each port only once. Processes that use this package at the same time get different
// ports, because each reserves whole blocks: it listens on the first port of a block until it ends.
package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
)

const (
	first  = 10240
	end    = 20000
	block  = 128
	blocks = (end - first) / block
)

// pool has the ports that this process has reserved. next is the next port of the current block.
// owned has the listeners on the first ports of all blocks.
var pool struct {
	mu    sync.Mutex
	next  int
	owned []net.Listener
}

// Next returns a free port of 127.0.0.1. No later call returns it again.
func Next() (int, error) { return NextRange(1) }

// NextRange returns the first of n successive free ports. n is at most 127.
func NextRange(n int) (int, error) {
	if n >= block {
		return 0, fmt.Errorf("%d successive ports are too many: at most %d", n, block-1)
	}
	pool.mu.Lock()
	defer pool.mu.Unlock()
	for free := 0; ; {
		if pool.next%block == 0 {
			if err := reserveBlock(); err != nil {
				return 0, err
			}
			free = 0
		}
		err := probe(pool.next)
		pool.next++
		if err != nil {
			free = 0
			continue
		}
		free++
		if free == n {
			return pool.next - n, nil
		}
	}
}

// probe returns an error if a server could not listen on a port.
//
// It only binds. A process that starts at this moment would get a copy of a listener, and occupy
// the port until it runs its program. The lock keeps such a process from inheriting this socket.
func probe(port int) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(fd) }()
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return syscall.Bind(fd, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
}

// reserveBlock reserves a block that no other process has, by listening on its first port.
func reserveBlock() error {
	start := rand.IntN(blocks)
	var lastErr error
	for i := range blocks {
		port := first + (start+i)%blocks*block
		l, err := listen(port)
		if err == nil {
			pool.owned = append(pool.owned, l)
			pool.next = port + 1
			return nil
		}
		lastErr = err
	}
	return fmt.Errorf("no block of %d free ports from %d to %d: %w", block, first, end-1, lastErr)
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}
