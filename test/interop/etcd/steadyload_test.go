package etcd

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/sys/sleep"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// steadyLoad creates objects one after the other, under one watch that is never opened again.
type steadyLoad struct {
	t     *testing.T
	ctx   context.Context
	tasks sync.WaitGroup
	stop  func()

	mu             sync.Mutex
	acked, watched []string
	pause          time.Duration
}

type createFunc func(ctx context.Context, name string) error

func startSteadyLoad(t *testing.T, endpoints string) *steadyLoad {
	ctx, cancel := context.WithCancel(t.Context())
	l := &steadyLoad{t: t, ctx: ctx}
	l.stop = func() { cancel(); l.tasks.Wait() }
	t.Cleanup(l.stop)
	connect := l.direct
	if *cutoverKube != "" {
		connect = l.throughAPIServer
	}
	create := connect(endpoints)
	l.tasks.Go(func() {
		for i, last := 0, time.Now(); sleep.For(ctx, 20*time.Millisecond); i++ {
			name := fmt.Sprint("load-", i)
			request, cancel := context.WithTimeout(ctx, 5*time.Second)
			if create(request, name) == nil {
				l.mu.Lock()
				l.acked, l.pause, last = append(l.acked, name), max(l.pause, time.Since(last)), time.Now()
				l.mu.Unlock()
			}
			cancel()
		}
	})
	return l
}

func (l *steadyLoad) direct(endpoints string) createFunc {
	c := connectTo(l.t, strings.Split(endpoints, ",")[0], nil)
	start := must.Get(c.Get(l.ctx, "load-"))(l.t).Header.Revision
	l.tasks.Go(func() {
		for resp := range c.Watch(l.ctx, "load-", clientv3.WithPrefix(), clientv3.WithRev(start)) {
			for _, e := range resp.Events {
				l.addEvent(string(e.Kv.Key))
			}
		}
	})
	return func(ctx context.Context, name string) error { _, err := c.Put(ctx, name, "v"); return err }
}

func (l *steadyLoad) startAPIServer(endpoints string) (url string) {
	t, dir, port := l.t, l.t.TempDir(), peertest.FreePort(l.t)
	key := must.Get(x509.MarshalECPrivateKey(must.Get(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)))(t)
	require.NoError(t, os.WriteFile(dir+"/key", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: key}), 0o600))
	require.NoError(t, os.WriteFile(dir+"/tokens", []byte("token,admin,1,system:masters\n"), 0o600))
	p := must.Get(peers.StartProcess(dir+"/log", *cutoverKube, "--etcd-servers="+endpoints,
		"--cert-dir="+dir, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		fmt.Sprint("--secure-port=", port), "--endpoint-reconciler-type=none",
		"--service-account-key-file="+dir+"/key", "--service-account-signing-key-file="+dir+"/key",
		"--service-account-issuer=https://localhost", "--token-auth-file="+dir+"/tokens"))(t)
	stopLoad := l.stop
	l.stop = func() { stopLoad(); p.End(os.Kill) }
	t.Cleanup(l.stop)
	require.NoError(t, p.AwaitLog(l.ctx, "Serving securely"))
	return fmt.Sprint("https://127.0.0.1:", port)
}

func (l *steadyLoad) throughAPIServer(endpoints string) createFunc {
	url := l.startAPIServer(endpoints) + "/api/v1/namespaces/default/configmaps"
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	call := func(ctx context.Context, method, url, body string) (io.ReadCloser, error) {
		req, _ := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		req.Header.Set("Authorization", "Bearer token")
		resp, err := client.Do(req)
		if err != nil {
			return nil, err
		}
		if resp.StatusCode > http.StatusCreated {
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body)
			return nil, fmt.Errorf("%s: %s", resp.Status, text)
		}
		return resp.Body, nil
	}
	var watch io.ReadCloser
	awaitSuccess(l.t, "the watch", func(context.Context) (err error) {
		watch, err = call(l.ctx, http.MethodGet, url+"?watch=true&resourceVersion=0", "")
		return err
	})
	l.tasks.Go(func() {
		defer watch.Close()
		var event struct {
			Object struct{ Metadata struct{ Name string } }
		}
		for events := json.NewDecoder(watch); events.Decode(&event) == nil; {
			l.addEvent(event.Object.Metadata.Name)
		}
	})
	return func(ctx context.Context, name string) error {
		body, err := call(ctx, http.MethodPost, url, `{"metadata":{"name":"`+name+`"}}`)
		if err == nil {
			io.Copy(io.Discard, body)
			body.Close()
		}
		return err
	}
}

func (l *steadyLoad) addEvent(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watched = append(l.watched, name)
}

func (l *steadyLoad) names() (acked, watched []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.acked), slices.Clone(l.watched)
}

// takePause returns the longest time between two successful writes since the last call.
func (l *steadyLoad) takePause() (pause time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pause, l.pause = l.pause, 0
	return pause
}

func (l *steadyLoad) awaitWrites() {
	before, _ := l.names()
	wait.Until(l.t, "20 writes", func() bool { acked, _ := l.names(); return len(acked) >= len(before)+20 })
}

// stopAndCheck checks that the watch has reported each acknowledged write once, and in order.
func (l *steadyLoad) stopAndCheck() {
	acked, watched := l.names()
	wait.Until(l.t, "the last event", func() bool {
		_, watched = l.names()
		return slices.Contains(watched, acked[len(acked)-1])
	})
	l.stop()
	assert.Equal(l.t, acked, slices.DeleteFunc(watched, func(name string) bool { return !slices.Contains(acked, name) }))
}
