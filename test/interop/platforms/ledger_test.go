package platforms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/peertest"
)

// writers is the number of requests that a ledger has in flight.
const writers = 8

// store is a client of one of the two APIs. Its entries have numbers.
type store interface {
	put(n int64) error
	// get returns nil for a missing entry.
	get(n int64) ([]byte, error)
	// sync succeeds if the server has all committed writes.
	sync() error
	close()
}

// value returns the value of an entry. The sizes cover the ways in which zebu stores values.
func value(n int64) []byte {
	size := []int{10, 100, 1500, 5000}[n%4]
	if n%100 == 0 {
		size = 100_000
	}
	b := make([]byte, size)
	rand.New(rand.NewSource(n)).Read(b)
	return b
}

type znodes struct{ conn *zk.Conn }

func dialZnodes(addr string) (store, error) {
	conn, _, err := zk.Connect([]string{addr}, 40*time.Second,
		zk.WithLogger(peertest.QuietLogger{}))
	return znodes{conn}, err
}

func (s znodes) put(n int64) error {
	_, err := s.conn.Create(key(n), value(n), 0, peertest.WorldACL)
	return err
}

func (s znodes) get(n int64) ([]byte, error) {
	data, _, err := s.conn.Get(key(n))
	if errors.Is(err, zk.ErrNoNode) {
		return nil, nil
	}
	return data, err
}

func (s znodes) sync() error {
	_, err := s.conn.Sync("/")
	return err
}

func (s znodes) close() { s.conn.Close() }

type keys struct {
	client *clientv3.Client
}

func dialKeys(addr string) (store, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, Logger: zap.NewNop()})
	return keys{client: client}, err
}

func key(n int64) string { return fmt.Sprint("/", n) }

func (s keys) do(op clientv3.Op) (clientv3.OpResponse, error) {
	ctx, cancel := context.WithTimeout(s.client.Ctx(), time.Minute)
	defer cancel()
	return s.client.Do(ctx, op)
}

func (s keys) put(n int64) error {
	put := clientv3.OpPut(key(n), string(value(n)))
	_, err := s.do(clientv3.OpTxn(nil, []clientv3.Op{put}, nil))
	return err
}

func (s keys) get(n int64) ([]byte, error) {
	reply, err := s.do(clientv3.OpGet(key(n), clientv3.WithSerializable()))
	if err != nil || len(reply.Get().Kvs) == 0 {
		return nil, err
	}
	return reply.Get().Kvs[0].Value, nil
}

func (s keys) sync() error {
	_, err := s.do(clientv3.OpGet("none"))
	return err
}

func (s keys) close() { s.client.Close() }

// ledger writes to a server, and remembers which writes were acknowledged.
type ledger struct {
	dial func(addr string) (store, error)
	addr string
	last atomic.Int64 // the number of the last entry that was sent

	mu    sync.Mutex
	acked []int64
}

func (l *ledger) connect(t *testing.T) store {
	t.Helper()
	s, err := l.dial(l.addr)
	require.NoError(t, err)
	poll(t, "the server at "+l.addr, s.sync)
	return s
}

func (l *ledger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// write adds entries until the context ends.
func (l *ledger) write(ctx context.Context, s store) {
	// The limit on the rate keeps a fast server from taking the processor time of the others.
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for ; ctx.Err() == nil; <-ticker.C {
		n := l.last.Add(1)
		err := s.put(n)
		if err == nil {
			l.mu.Lock()
			l.acked = append(l.acked, n)
			l.mu.Unlock()
		}
	}
}

// lost returns the acknowledged entries that are missing or wrong.
func (l *ledger) lost(t *testing.T) (lost []int64) {
	t.Helper()
	s := l.connect(t)
	defer s.close()
	for batch := range slices.Chunk(l.acked, 64) {
		values, errs := make([][]byte, len(batch)), make([]error, len(batch))
		poll(t, "reads from "+l.addr, func() error {
			var group sync.WaitGroup
			for i, n := range batch {
				group.Go(func() { values[i], errs[i] = s.get(n) })
			}
			group.Wait()
			return errors.Join(errs...)
		})
		for i, n := range batch {
			if !bytes.Equal(values[i], value(n)) {
				lost = append(lost, n)
			}
		}
	}
	t.Logf("%s has lost %d of %d acknowledged writes", l.addr, len(lost), len(l.acked))
	return lost
}

// crashUnderLoad writes to all ledgers. When each has grown, it calls crash while the writes go on.
func crashUnderLoad(t *testing.T, ledgers []*ledger, crash func()) {
	t.Helper()
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stores, goals := map[*ledger]store{}, map[*ledger]int{}
	for _, l := range ledgers {
		stores[l], goals[l] = l.connect(t), l.count()+200
		context.AfterFunc(ctx, stores[l].close)
	}
	for l, s := range stores {
		for range writers {
			group.Go(func() { l.write(ctx, s) })
		}
	}
	for l, goal := range goals {
		poll(t, "writes to "+l.addr, func() error {
			if got := l.count(); got < goal {
				return fmt.Errorf("%d are acknowledged, want %d", got, goal)
			}
			return nil
		})
	}
	crash()
}

func requireNoLoss(t *testing.T, ledgers []*ledger) {
	t.Helper()
	for _, l := range ledgers {
		if lost := l.lost(t); len(lost) > 0 {
			t.Fatalf("%s has lost the entries %v, want none", l.addr, lost)
		}
	}
}

// serverConfig returns a zoo.cfg with the client port 210N, the etcd port 220N and many snapshots.
func serverConfig(n int, dataDir string) string {
	return fmt.Sprintf(`dataDir=%s
clientPort=210%d
etcd.clientPort=220%[2]d
etcd.clientPortAddress=0.0.0.0
admin.enableServer=false
initLimit=60
syncLimit=30
snapCount=300
preAllocSize=1024
autopurge.purgeInterval=1
`, dataDir, n)
}

// bothAPIs returns ledgers for the two ports of [serverConfig].
func bothAPIs(host string, n int) []*ledger {
	return []*ledger{
		{dial: dialZnodes, addr: fmt.Sprint(host, ":210", n)},
		{dial: dialKeys, addr: fmt.Sprint(host, ":220", n)},
	}
}

// threeMembers makes an ensemble of the servers 1 to 3 of [serverConfig].
const threeMembers = `server.1=127.0.0.1:2881:3881
server.2=127.0.0.1:2882:3882
server.3=127.0.0.1:2883:3883
`

// requireNoLossOnMembers reads a result of [bothAPIs] from each of [threeMembers].
func requireNoLossOnMembers(t *testing.T, host string, ledgers []*ledger) {
	t.Helper()
	for id := 1; id <= 3; id++ {
		copies := bothAPIs(host, id)
		for i, l := range ledgers {
			copies[i].dial, copies[i].acked = l.dial, l.acked
		}
		requireNoLoss(t, copies)
	}
}
