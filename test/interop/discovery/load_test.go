package discovery

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// Sizes of TestLoad.
const (
	services  = 100
	instances = 100 // of each service
	polls     = 1000
	rounds    = 5
)

// TestLoad measures what discovery costs ZooKeeper's clients. Two servers have 10,000 instances,
// and one service flaps on both. One of them has discovery, with 1,000 calls that wait for changes.
// Every call for the service that flaps must see its last change.
func TestLoad(t *testing.T) {
	with := start(t)
	plain := &zebu{}
	plain.Server = peertest.StartServer(t, peertest.Zebu(t), peers.Config{Dir: t.TempDir()})
	var conns []*zk.Conn
	for _, z := range []*zebu{plain, with} {
		c := connect(t, z.Addr)
		fill(t, c)
		conns = append(conns, c)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: polls}}
	var answers, last atomic.Int64
	for i := range polls {
		polling.Go(func() {
			url := fmt.Sprintf("http://127.0.0.1:%d/v1/health/service/web%d", with.http, i%services)
			for index := "0"; ctx.Err() == nil; answers.Add(1) {
				body, next := blockingQuery(ctx, client, url+"?index="+index)
				index = next
				if strings.Contains(body, "192.0.2.254") {
					last.Add(1)
					return
				}
			}
		})
	}
	wait.NoError(t, "the first answers", func() error {
		if n := answers.Load(); n < polls {
			return fmt.Errorf("%d calls have been answered", n)
		}
		return nil
	})
	answers.Store(0)
	var took [2][]time.Duration
	for range rounds {
		for i, c := range conns {
			took[i] = append(took[i], measureOperations(t, c)...)
		}
	}
	for i, name := range []string{"without discovery", "with discovery"} {
		slices.Sort(took[i])
		n := len(took[i])
		t.Logf("%s: %d operations, median %v, 99%% below %v", name, n, took[i][n/2], took[i][n*99/100])
	}
	t.Logf("%d answers to calls that waited", answers.Load())
	_, err := conns[1].Set("/services/web0/0", registration(254), -1)
	require.NoError(t, err)
	wait.NoError(t, "the answers after a change", func() error {
		if n := last.Load(); n != polls/services {
			return fmt.Errorf("%d calls have seen the last change", n)
		}
		return nil
	})
}

func connect(t *testing.T, addr string) *zk.Conn {
	t.Helper()
	c, _, err := zk.Connect([]string{addr}, 10*time.Second, zk.WithLogInfo(false))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func registration(n int) []byte {
	return fmt.Appendf(nil, `{"name":"web","id":"%d","address":"192.0.2.%d","port":%d}`, n, n, 1024+n)
}

// fill registers all instances.
func fill(t *testing.T, c *zk.Conn) {
	t.Helper()
	open := zk.WorldACL(zk.PermAll)
	_, err := c.Create("/services", nil, 0, open)
	require.NoError(t, err)
	for s := range services {
		dir := fmt.Sprintf("/services/web%d", s)
		ops := []any{&zk.CreateRequest{Path: dir, Acl: open}}
		for i := range instances {
			ops = append(ops, &zk.CreateRequest{Path: fmt.Sprintf("%s/%d", dir, i), Data: registration(i), Acl: open})
		}
		_, err := c.Multi(ops...)
		require.NoError(t, err)
	}
}

// measureOperations lets a service flap for a while, with reads between the writes. It returns how
// long each operation took.
func measureOperations(t *testing.T, c *zk.Conn) (took []time.Duration) {
	t.Helper()
	for i := range 2000 {
		start := time.Now()
		var err error
		if i%10 == 0 {
			_, err = c.Set("/services/web0/0", registration(i%200), -1)
		} else {
			_, _, err = c.Get(fmt.Sprintf("/services/web%d/%d", i%services, i%instances))
		}
		require.NoError(t, err)
		took = append(took, time.Since(start))
	}
	return took
}

// blockingQuery returns the body and the index of an answer.
func blockingQuery(ctx context.Context, c *http.Client, url string) (body, index string) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", "0"
	}
	a, err := c.Do(r)
	if err != nil {
		return "", "0"
	}
	defer a.Body.Close()
	b, _ := io.ReadAll(a.Body)
	return string(b), a.Header.Get("X-Consul-Index")
}
