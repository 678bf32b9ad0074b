package etcd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peertest"
)

// TestLargeValues follows values that get files of their own through a kill of all members, a
// snapshot from the leader, and a compaction.
func TestLargeValues(t *testing.T) {
	t.Parallel()
	const keys, versions = 3, 2
	value := func(key, version int) string { return strings.Repeat(fmt.Sprint(key, version), 300_000) }
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Start(1, 2, 3)
	c := etcdClient(e)
	for i := range keys * versions {
		awaitSuccess(t, "put", func(ctx context.Context) error {
			_, err := c.Put(ctx, fmt.Sprint(i%keys), value(i%keys, i/keys))
			return err
		})
	}
	awaitSameKeySpace(e)
	for _, m := range e.Members {
		e.Kill(m.ID)
	}
	require.NoError(t, os.RemoveAll(filepath.Join(e.Member(1).Dir, "data", "version-2", "etcd")))
	e.Start(1, 2, 3)
	awaitSuccess(t, "compaction", func(ctx context.Context) error {
		put, err := c.Put(ctx, "small", "")
		if err == nil {
			_, err = c.Compact(ctx, put.Header.Revision)
		}
		return err
	})
	awaitSameKeySpace(e)
	for _, m := range e.Members {
		c := etcdClient(e, m.ID)
		for key := range keys {
			got, err := c.Get(t.Context(), fmt.Sprint(key))
			if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value(key, versions-1) {
				t.Fatalf("member %d does not have the last value of key %d: %v", m.ID, key, err)
			}
		}
		awaitSuccess(t, "removal of the old values", func(ctx context.Context) error {
			_, err := c.Defragment(ctx, c.Endpoints()[0])
			files, _ := filepath.Glob(filepath.Join(m.Dir, "data", "version-2", "etcd", "*", "*.value"))
			if err == nil && len(files) != keys {
				err = fmt.Errorf("member %d has the files %v", m.ID, files)
			}
			return err
		})
	}
}
