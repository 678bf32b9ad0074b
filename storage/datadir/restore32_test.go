package datadir

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/storage/newensemble"
	"zebu/test/harness/must"
)

// 'zebu restore' enables the etcd API unless it has a zoo.cfg. A 32-bit build must still restore
// and verify znodes, but never omit a revision that etcd clients have seen.
func Test32BitBuildRestoresNoUnusedKeys(t *testing.T) {
	defer func(before int) { intSize = before }(intSize)
	for _, c := range []struct {
		intSize  int
		revision int64
		hasKeys  bool
	}{{32, 1, false}, {32, 7, true}, {64, 1, true}} {
		intSize = c.intSize
		var memory mvcc.Memory
		store := must.Get(mvcc.Open(&memory, mvcc.Options{}))(t)
		keys := newensemble.Keys{Store: store, View: memory.View, Commit: func() error { return nil }}
		o := newensemble.Options{Revision: c.revision, Standalone: true}
		r := must.Get(newensemble.New(replica.New(replica.Options{}), keys, o))(t)
		cfg := must.Get(conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: t.TempDir()}))(t)
		require.NoError(t, WriteRestored(t.Context(), cfg, r))
		assert.Equal(t, c.hasKeys, EtcdDir(cfg) != "", "%+v", c)
	}
}
