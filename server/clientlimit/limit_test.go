package clientlimit

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/metrics"
	"zebu/proto"
)

func newLimiter(t *testing.T, cfg conf.ClientLimits) (*Limiter, *journal.Journal) {
	j := journal.NewJournal(zap.NewNop())
	t.Cleanup(j.Close)
	return New(cfg, new(metrics.Registry), j), j
}

func client(l *Limiter, addr string, digests ...string) *Client {
	ids := []proto.ID{{Scheme: "ip", ID: addr}}
	for _, d := range digests {
		ids = append(ids, proto.ID{Scheme: "digest", ID: d})
	}
	return l.Client(Who{Addr: addr + ":1", IDs: ids})
}

func TestConnectionsShareARate(t *testing.T) {
	l, j := newLimiter(t, conf.ClientLimits{IdentityRequests: conf.Limit{Max: 100}})
	admitted := 0
	for i := range 10_000 { // ten seconds; each request has a new address and a further identity
		c := client(l, strconv.Itoa(i), "other:"+strconv.Itoa(i), "alice:secret")
		if wait, ok := c.admit(time.Duration(i)*time.Millisecond, 1, 0, MaxDelay); ok {
			admitted++
		} else if wait <= MaxDelay {
			t.Fatalf("refused with a wait of %v", wait)
		}
	}
	if admitted != 1200 { // with one second of burst, and one of waiting
		t.Errorf("%d requests were admitted, want 1200", admitted)
	}
	for _, c := range []*Client{client(l, "a"), client(l, "a", "alice:wrong")} {
		if wait, _ := c.admit(10*time.Second, 1, 0, MaxDelay); wait != 0 {
			t.Errorf("%v waits for %v, want no wait", c.who.IDs, wait)
		}
	}
	text := j.Latest(journal.Query{})[0].Text
	assert.Contains(t, text,
		"alice) exceeds "+conf.IdentityRequestsKey+"=100: a request was delayed")
}

func TestEachRateStopsAFlood(t *testing.T) {
	one := conf.Limit{Max: 1}
	for _, tt := range []struct {
		limits conf.ClientLimits
		want   string
	}{
		{conf.ClientLimits{AddressRequests: one}, "requests of address"},
		{conf.ClientLimits{AddressBytes: one}, "bytes of address, replies of address"},
		{conf.ClientLimits{IdentityRequests: one}, "requests of identity"},
		{conf.ClientLimits{IdentityBytes: one}, "bytes of identity, replies of identity"},
	} {
		var stopped []string
		for name, flood := range map[string]func(*Client){
			"requests": func(c *Client) { c.Admit(1e6, 0, MaxDelay) },
			"bytes":    func(c *Client) { c.Admit(0, 1e6, MaxDelay) },
			"replies":  func(c *Client) { c.Replied(1e6) },
		} {
			l, _ := newLimiter(t, tt.limits)
			flood(client(l, "a", "alice:secret"))
			for shared, next := range map[string]*Client{
				"address":  client(l, "a", "bob:secret"),
				"identity": client(l, "b", "alice:secret"),
			} {
				if _, ok := next.Admit(1, 1, MaxDelay); !ok {
					stopped = append(stopped, name+" of "+shared)
				}
			}
		}
		assert.ElementsMatch(t, strings.Split(tt.want, ", "), stopped)
	}
}

func TestLargeRequestDelaysTheNextOne(t *testing.T) {
	l, _ := newLimiter(t, conf.ClientLimits{AddressBytes: conf.Limit{Max: 1000}})
	c := client(l, "a")
	for _, step := range []struct {
		now, wait time.Duration
		ok        bool
	}{{0, 0, true}, {0, 4 * time.Second, false}, {3500 * time.Millisecond, 500 * time.Millisecond, true}} {
		wait, ok := c.admit(step.now, 1, 5000, MaxDelay)
		assert.Equal(t, step.wait, wait, "at %v", step.now)
		assert.Equal(t, step.ok, ok, "at %v", step.now)
	}
	r := l.configured[0]
	assert.EqualValues(t, 2, r.exceeded.Count())
	assert.EqualValues(t, 1, r.refused.Count())
}

func TestWarningsEndWithTheFlood(t *testing.T) {
	l, _ := newLimiter(t, conf.ClientLimits{AddressRequests: conf.Limit{Max: 10, Warn: true}})
	c, r := client(l, "a"), l.configured[0]
	for range 1000 {
		wait, ok := c.admit(0, 1, 0, MaxDelay)
		require.Zero(t, wait)
		require.True(t, ok)
	}
	c.admit(time.Second, 1, 0, MaxDelay)
	assert.EqualValues(t, 989, r.exceeded.Count())
	assert.Zero(t, r.refused.Count())
}

func TestManyNamesDoNotFreeAFlooder(t *testing.T) {
	l, _ := newLimiter(t, conf.ClientLimits{AddressRequests: conf.Limit{Max: 10}})
	flooder := client(l, "flooder")
	flooder.admit(0, 1000, 0, MaxDelay)
	for i := range 2 * maxAccounts {
		client(l, strconv.Itoa(i)).admit(0, 1, 0, MaxDelay)
	}
	if _, ok := flooder.admit(0, 1, 0, MaxDelay); ok || len(l.paidUntil) > maxAccounts {
		t.Errorf("admitted: %v; %d accounts; want a refusal and at most %d",
			ok, len(l.paidUntil), maxAccounts)
	}
}
