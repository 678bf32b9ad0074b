package dump

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
)

func TestHasSecretPasswords(t *testing.T) {
	const derived, secret = 0x1a2 << 48, 0x17a << 48
	d := timetraveltest.New(t)
	has := func() bool {
		glob := func(pattern string) []string {
			return must.Get(filepath.Glob(filepath.Join(d.Path, "version-2", pattern)))(t)
		}
		return HasSecretPasswords(glob("snapshot.*"), glob("log.*"))
	}
	d.Txn(derived, 0, proto.OpCreateSession, &proto.CreateSessionTxn{Timeout: 4000})
	d.Txn(derived, 1, proto.OpSetACL, &proto.SetACLTxn{Path: "/", Version: -1})
	d.Txn(0, 0, proto.OpCloseSession, nil)
	assert.False(t, has(), "with a derived password")
	d.Txn(secret, 0, proto.OpCreateSession, &proto.CreateSessionTxn{Timeout: 4000})
	assert.True(t, has(), "in a log")
	d.Txn(derived+1, 0, proto.OpCreateSession, &proto.CreateSessionTxn{Timeout: 4000})
	d.Snapshot()
	d.Remove("log.*")
	assert.True(t, has(), "in a snapshot")
	d.Txn(secret, 1, proto.OpCloseSession, nil)
	d.Snapshot()
	d.Txn(derived, 2, proto.OpCloseSession, nil)
	d.Snapshot()
	assert.False(t, has(), "after the session has ended")

	key := []proto.ACL{
		{Perms: proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}},
		{ID: proto.ID{Scheme: "digest", ID: "sessions:key"}},
		{ID: proto.ID{Scheme: "super", ID: "sessions"}},
	}
	d.Txn(0, 0, proto.OpSetACL, &proto.SetACLTxn{Path: "/zookeeper/config", ACL: key, Version: -1})
	assert.True(t, has(), "with a key in a log")
	d.Snapshot()
	d.Remove("log.*")
	assert.True(t, has(), "with a key in a snapshot")
}
