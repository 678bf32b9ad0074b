package sock

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"
)

// TestOrderOfSourceAndKnownAddress lets a host with the address 127.0.0.1 connect from 127.0.0.7.
// All dials fail, so each address that may be tried is tried.
func TestOrderOfSourceAndKnownAddress(t *testing.T) {
	const known, source, check = "127.0.0.1:1", "127.0.0.7:1", "check 127.0.0.7"
	for name, test := range map[string]struct {
		lookup              string
		identifies          bool
		isDead, isOtherHost bool
		want                []string
	}{
		"old address in DNS":         {lookup: "works", want: []string{known}},
		"no name":                    {lookup: "fails", want: []string{known, check, source}},
		"no response":                {lookup: "hangs", want: []string{known, check, source}},
		"stranger":                   {lookup: "fails", isOtherHost: true, want: []string{known, check}},
		"stopped":                    {lookup: "fails", isDead: true, want: []string{known}},
		"identified, old address":    {lookup: "works", identifies: true, want: []string{known, check, source}},
		"identified, no name":        {lookup: "fails", identifies: true, want: []string{check, source, known}},
		"identified, no response":    {lookup: "hangs", identifies: true, want: []string{check, source, known}},
		"identified as another host": {lookup: "fails", identifies: true, isOtherHost: true, want: []string{check, known}},
		"identifiable, but stopped":  {lookup: "fails", identifies: true, isDead: true, want: []string{known}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var hasResolved atomic.Bool
				r := NewResolver(func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
					if !hasResolved.Swap(true) || test.lookup == "works" {
						// Three addresses leave spare capacity in the resolver's slice.
						return slices.Repeat([]netip.Addr{netip.MustParseAddr("127.0.0.1")}, 3), nil
					}
					if test.lookup == "hangs" {
						<-ctx.Done()
					}
					return nil, errors.New("no name server")
				}, zap.NewNop())
				defer r.Close()
				r.SetHosts([]string{"a"})
				synctest.Wait()
				assert.False(t, r.SetSource("a", &connFrom{host: 1}), "moved")
				assert.True(t, r.SetSource("a", &connFrom{host: 7}), "moved")

				var mu sync.Mutex
				var steps []string
				note := func(step string) {
					mu.Lock()
					defer mu.Unlock()
					steps = append(steps, step)
				}
				verify := func(_ context.Context, _ string, at netip.Addr) error {
					note("check " + at.String())
					if test.isOtherHost {
						return ErrOtherHost
					}
					return nil
				}
				d := &net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
					note(address)
					return errors.New("dialed")
				}}
				guard := &Guard{IsAlive: func(string) bool { return !test.isDead }}
				dial := r.IdentifyingDialer(d, verify)
				if !test.identifies {
					guard.Verify, dial = verify, r.Dialer(d)
				}
				r.SetGuard(guard)
				for range 2 { // the source does not become a known address
					steps = nil
					_, _ = dial(t.Context(), "tcp", "a:1")
					assert.Equal(t, test.want, slices.Compact(steps))
				}
			})
		})
	}
}
