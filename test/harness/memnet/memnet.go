// Package memnet runs real servers in virtual time. The clock of testing/synctest stands still
// while a goroutine waits for a socket, so this package implements TCP in memory. [sock.Listen] and
// [sock.Dial] use it inside a synctest bubble, and the operating system outside.
//
// The network has one host, 127.0.0.1. Parallel tests stay apart by taking their ports from
// [Ports]. Files are real, and neither they nor computation take any virtual time.
//
// The clock also stands still while a goroutine spins or waits for a mutex. A test that holds a
// contended mutex while time must pass has to run in real time.
package memnet

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"zebu/internal/sys/sock"
	"zebu/test/harness/freeport"
)

// Latency is the one-way delay of every connection. [sock.MinRoundTrip] reports twice that, so
// members commit early by default, as they do on a real network.
const Latency = time.Millisecond

var tcp = &network{
	listeners:  map[int]*listener{},
	roundTrips: map[int]time.Duration{},
	nextPort:   firstPort,
}

func init() { sock.TestNetwork = tcp }

// Test runs f in virtual time, in parallel with other tests. It fails if f leaks a goroutine. f
// must not call t.Run or t.Parallel.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// The clock stops after the last cleanup, when closed clients may still be in a backoff.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		f(t)
	})
}

// Run is [Test] for a subtest.
func Run(t *testing.T, name string, f func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Test(t, f) })
}

// Sleep advances the clock, and waits until all that is due then has happened. With [Latency], it
// advances a protocol by one message.
func Sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Ports returns the first of n consecutive free ports. It also works in real time.
func Ports(tb testing.TB, n int) int {
	tb.Helper()
	if tcp.ServesCaller() {
		return tcp.reserve(n)
	}
	first, err := freeport.NextRange(n)
	if err != nil {
		tb.Fatal(err)
	}
	return first
}

// Dial opens a TCP connection. It also works in real time.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	return sock.Dial(ctx, new(net.Dialer), "tcp", address)
}

// Reset breaks the connections of the listener on a port, if there is one. Unread data is lost.
func Reset(port int) {
	tcp.mu.Lock()
	defer tcp.mu.Unlock()
	if l := tcp.listeners[port]; l != nil {
		for _, c := range l.conns {
			c.reset()
		}
	}
}

// ReportRoundTrip sets the round trip that new connections to a port report, until the test ends.
// Their delay stays the same, as behind a local proxy.
func ReportRoundTrip(tb testing.TB, port int, d time.Duration) {
	tcp.mu.Lock()
	defer tcp.mu.Unlock()
	tcp.roundTrips[port] = d
	tb.Cleanup(func() {
		tcp.mu.Lock()
		defer tcp.mu.Unlock()
		delete(tcp.roundTrips, port)
	})
}
