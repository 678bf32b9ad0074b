package habits

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// writes has the values of znodes or etcd keys, by name.
type writes map[string]string

const (
	// batchSize is the number of writes in a batch. With smallLogs, they fill two logs or more.
	batchSize = 40
	// prefix begins the name of each write. The letter of the batch follows it.
	prefix = "/batch-"
	// callLimit is short, because an etcd without a leader does not refuse a call.
	callLimit = time.Second
)

func batchOf(batch string) writes {
	w := writes{}
	for i := range batchSize {
		w[fmt.Sprintf("%s%s%02d", prefix, batch, i)] = fmt.Sprint("value ", batch, i)
	}
	return w
}

// count returns how many writes of a batch are there with the right value.
func (w writes) count(batch string) (n int) {
	for name, value := range batchOf(batch) {
		if w[name] == value {
			n++
		}
	}
	return n
}

// put makes the writes one after the other. A call that has failed may be repeated.
func (s *site) put(m *member, w writes) error {
	names := slices.Sorted(maps.Keys(w))
	if s.etcd {
		return s.withEtcd(m, 10*callLimit, func(ctx context.Context, c *clientv3.Client) error {
			for _, name := range names {
				if _, err := c.Put(ctx, name, w[name]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return withSession(m, func(c *peertest.RawClient) error {
		for _, name := range names {
			_, err := c.Create(name, w[name], 0, peertest.OpenACL)
			if err != nil && !errors.Is(err, proto.ErrNodeExists) {
				return err
			}
		}
		return nil
	})
}

// read returns the writes that a member has. It sees all that were acknowledged before, because
// etcd's reads are linearizable, and a new session of ZooKeeper is a write.
func (s *site) read(m *member) (writes, error) {
	w := writes{}
	if s.etcd {
		return w, s.withEtcd(m, callLimit, func(ctx context.Context, c *clientv3.Client) error {
			got, err := c.Get(ctx, prefix, clientv3.WithPrefix())
			if err != nil {
				return err
			}
			for _, kv := range got.Kvs {
				w[string(kv.Key)] = string(kv.Value)
			}
			return nil
		})
	}
	return w, withSession(m, func(c *peertest.RawClient) error {
		tree, err := peertest.DumpTree(c)
		for path, text := range tree {
			if strings.HasPrefix(path, prefix) {
				w[path] = strings.Split(text, `"`)[1] // the text begins with the quoted data
			}
		}
		return err
	})
}

// withSession asks for the mode first, because a Java server that starts may never answer.
func withSession(m *member, f func(*peertest.RawClient) error) error {
	if !strings.Contains(peers.Srvr(m.Addr()), "Mode: ") {
		return fmt.Errorf("member %v does not serve", m)
	}
	return peertest.WithSession(m, f)
}

func (s *site) withEtcd(
	m *member, limit time.Duration, f func(context.Context, *clientv3.Client) error,
) error {
	if !s.listens(m) {
		return fmt.Errorf("member %v does not listen", m)
	}
	c, err := clientv3.New(clientv3.Config{
		Endpoints:   []string{m.Addr()},
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithNoProxy()},
	})
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(s.T.Context(), limit)
	defer cancel()
	return f(ctx, c)
}

func (s *site) leads(m *member) (leads bool) {
	if !s.etcd {
		return m.Mode() == "leader" || m.Mode() == "standalone"
	}
	_ = s.withEtcd(m, callLimit, func(ctx context.Context, c *clientv3.Client) error {
		status, err := c.Status(ctx, m.Addr())
		leads = err == nil && status.Leader == status.Header.MemberId
		return err
	})
	return leads
}
