package platforms

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/sys/sleep"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func TestLeaveEtcd36(t *testing.T) {
	needInstalled(t, "curl")
	withEtcd(t, ipv4, etcdProgram(t, "etcd"), 3, leaveAndReturn)
}

func TestLeaveEtcd37(t *testing.T) {
	needInstalled(t, "curl")
	etcd, err := peers.Etcd37(t.Context())
	peertest.RequirePeer(t, err)
	withEtcd(t, ipv4, etcd, 3, leaveAndReturn)
}

const configMaps = "http://127.0.0.1:8001/api/v1/namespaces/default/configmaps"

// leaveAndReturn moves a store of 200 MB to zebu and back, under one watch and steady writes.
func leaveAndReturn(m *migration) {
	t := m.t
	m.fill(100_000, 2000)
	start(t, "kubectl", "proxy")
	await(t, "curl", "-fsS", "--noproxy", "*", configMaps)
	watched := watchConfigMaps(t)
	var acknowledged []string
	for i, move := range []func(){m.replace, m.goBack} {
		acknowledged = append(acknowledged, writeDuring(t, fmt.Sprint("move", i), move)...)
		stored := run(t, m.etcdctl, "get", "--prefix", "--keys-only", "/registry/configmaps/default/")
		for _, name := range acknowledged {
			assert.True(t, strings.Contains(stored, "/"+name+"\n"), "%s is stored", name)
			poll(t, "the event of "+name, func() error {
				if _, ok := watched.Load(name); !ok {
					return errors.New("got none")
				}
				return nil
			})
		}
		count := run(t, m.etcdctl, "get", "--prefix", "/fill/", "--count-only", "-w", "fields")
		assert.Contains(t, count, `"Count" : 100000`)
	}
}

func (m *migration) fill(keys, size int) {
	step(m.t, "fill the store")
	files := m.root(1) + pki + "/etcd/"
	secure, err := transport.TLSInfo{
		TrustedCAFile: files + "ca.crt",
		CertFile:      files + "healthcheck-client.crt",
		KeyFile:       files + "healthcheck-client.key",
	}.ClientConfig()
	require.NoError(m.t, err)
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{m.addr(1, "2379")}, TLS: secure})
	require.NoError(m.t, err)
	defer c.Close()
	for first := 0; first < keys; first += 100 {
		var puts []clientv3.Op
		for key := first; key < first+100; key++ {
			value := make([]byte, size)
			rand.Read(value)
			puts = append(puts, clientv3.OpPut(fmt.Sprint("/fill/", key), string(value)))
		}
		poll(m.t, "a transaction", func() error {
			_, err := c.Txn(m.t.Context()).Then(puts...).Commit()
			return err
		})
	}
}

// watchConfigMaps collects the names that one watch reports. It never watches again.
func watchConfigMaps(t *testing.T) (names *sync.Map) {
	resp, err := http.Get(configMaps + "?watch=true")
	require.NoError(t, err)
	t.Cleanup(func() { resp.Body.Close() })
	names = &sync.Map{}
	go func() {
		var event struct {
			Object struct{ Metadata struct{ Name string } }
		}
		for events := json.NewDecoder(resp.Body); events.Decode(&event) == nil; {
			names.Store(event.Object.Metadata.Name, true)
		}
	}()
	return names
}

// writeDuring creates objects before, during and after a move, and logs the longest pause.
func writeDuring(t *testing.T, prefix string, move func()) (acknowledged []string) {
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	var created atomic.Int64
	var pause time.Duration
	writer.Go(func() {
		client, last := http.Client{Timeout: time.Second}, time.Now()
		for i := 0; sleep.For(ctx, 50*time.Millisecond); i++ {
			name := fmt.Sprint(prefix, "-", i)
			body := strings.NewReader(`{"metadata":{"name":"` + name + `"}}`)
			resp, err := client.Post(configMaps, "application/json", body)
			if err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusCreated {
				acknowledged = append(acknowledged, name)
				pause, last = max(pause, time.Since(last)), time.Now()
				created.Add(1)
			}
		}
	})
	awaitWrites := func() {
		want := created.Load() + 20
		wait.Within(t, deadline, "20 writes", func() error {
			if got := created.Load(); got < want {
				return fmt.Errorf("got %d, want %d", got, want)
			}
			return nil
		})
	}
	awaitWrites()
	move()
	awaitWrites()
	stop()
	writer.Wait()
	t.Logf("no create succeeded for %.1f s", pause.Seconds())
	return acknowledged
}
