package sock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

func TestLastKnownAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answers sync.Map
		answers.Store("a", "fails")
		answers.Store("b", "127.0.0.9")
		r := NewResolver(func(ctx context.Context, _, host string) ([]netip.Addr, error) {
			answer, _ := answers.Load(host)
			if answer == "hangs" {
				<-ctx.Done()
			}
			a, err := netip.ParseAddr(answer.(string))
			return []netip.Addr{a}, err
		}, zap.NewNop())
		defer r.Close()
		r.SetHosts([]string{"a", "b"})
		check := func(host, answer, want string) {
			t.Helper()
			synctest.Wait()
			answers.Store(host, answer)
			if got, _, err := r.resolve(t.Context(), host); fmt.Sprint(got) != want {
				t.Errorf("%s with the answer %q: got %v, %v, want %s", host, answer, got, err, want)
			}
		}
		check("a", "fails", "[]")
		r.SetSource("a", &connFrom{host: 7})
		check("a", "fails", "[127.0.0.7]")
		check("a", "127.0.0.1", "[127.0.0.1]")
		check("a", "fails", "[127.0.0.1]")
		check("a", "127.0.0.2", "[127.0.0.2]")

		// The host moves while its name is not used. The clock is simulated.
		answers.Store("a", "127.0.0.3")
		<-time.After(refreshInterval)
		check("a", "fails", "[127.0.0.3]")

		// Another host gets its address.
		check("b", "127.0.0.3", "[127.0.0.3]")
		check("a", "fails", "[]")
		check("b", "hangs", "[127.0.0.3]")
	})
}

func TestDialTriesAllAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := netip.MustParseAddr("127.0.0.1")
		refuses, accepts := hangs.Next(), hangs.Next().Next()
		want := &connFrom{}
		dial := func(ctx context.Context, a netip.Addr) (net.Conn, error) {
			switch a {
			case accepts:
				return want, nil
			case hangs:
				<-ctx.Done()
			}
			return nil, errors.New("no connection")
		}
		got, err := dialInOrder(t.Context(), []netip.Addr{hangs, refuses, accepts}, dial)
		if got != want || want.closed {
			t.Errorf("got %v, %v, want the open connection to the last address", got, err)
		}
	})
}
