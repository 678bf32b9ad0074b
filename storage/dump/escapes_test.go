package dump

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage"
)

// TestFilesCannotControlTheTerminal prints files with escape sequences in paths, data and user
// names.
func TestFilesCannotControlTheTerminal(t *testing.T) {
	const evil = "/a\x1b]0;title\x07\u009b31m\u202e"
	acl := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: evil}}}
	dir := t.TempDir()
	s, err := storage.Open(storage.DefaultOptions(dir))
	require.NoError(t, err)
	_, err = s.Restore(storage.NopBuilder{}, nil)
	require.NoError(t, err)
	var batch storage.Batch
	h := proto.TxnHeader{Zxid: 1, Type: proto.OpCreate}
	txn := proto.CreateTxn{Path: evil, Data: []byte(evil), ACL: acl}
	batch.Add(1, txn.Append(h.Append(nil)))
	require.NoError(t, s.Log().Append(&batch))
	require.NoError(t, s.Close())
	dump, err := dumpLogs(filepath.Join(dir, "version-2", "log.1"), Format{Data: true})
	require.NoError(t, err)
	require.Contains(t, dump, "title")

	var snapshot bytes.Buffer
	d := &snapshotDumper{w: &snapshot, data: true}
	stats := snapshotStats{Top: map[string]*topStats{}}
	node := proto.StatPersisted{}
	for _, err := range []error{
		d.AddACL(1, acl), d.AddNode(evil, []byte(evil), 1, &node), stats.AddNode(evil, nil, 1, &node), stats.print(&snapshot, true),
	} {
		require.NoError(t, err)
	}
	for _, out := range []string{dump, snapshot.String()} {
		if strings.ContainsAny(out, "\x1b\x07\u009b\u202e") {
			t.Errorf("control characters in %q", out)
		}
	}
}
