package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/exit"
)

func TestBackupAndRestoreUsage(t *testing.T) {
	t.Chdir(t.TempDir())
	for args, want := range map[string]string{
		"backup":                                     "expected DIR",
		"backup 127.0.0.1:0 127.0.0.2:0":             "looks like a server",
		"backup ftp://127.0.0.1:0 dir":               "expected [https://]HOST[:PORT]",
		"backup me:secret@127.0.0.1:0 dir":           "must not contain credentials",
		"backup 127.0.0.1:1 dir --auth me:secret":    "expected digest:USER:PASSWORD",
		"backup 127.0.0.1:1 dir --etcd-user secret":  "expected USER:PASSWORD",
		"backup 127.0.0.1:0 dir --keep -1":           "--keep",
		"backup 127.0.0.1:0 dir --snapshot-every 1h": "needs --follow",

		"backup 127.0.0.1:0 dir --upload s3://b --upload-every 5s": "--upload-every needs --follow",

		"restore":                       "expected DIR",
		"restore dir":                   "use --old, --seen-epoch or --new-clients",
		"restore dir --seen-revision 5": "needs --seen-epoch",
		"restore dir --seen-epoch 5 --new-clients":  "only one of",
		"restore dir -n --zxid 0x1 --time 1h":       "cannot be combined",
		"restore dir -n --zxid 100000001":           "such as 0x",
		"restore dir -n --time 2026-03-01T14:30:00": "with its zone",
	} {
		_, err := runCommand(t, strings.Fields(args)...)
		if exit.Code(err) != exit.Invalid || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "secret") {
			t.Errorf("zebu %s: %v; want %q", args, err, want)
		}
	}
}

func TestBackupTakesNoServerForItsDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("ZEBU_SERVER", "127.0.0.1:1")
	require.NoError(t, os.Mkdir("existing", 0o700))
	expectUsageError(t, "write ./zk1", "backup", "zk1")
	expectUsageError(t, "write ./zk1.example.org", "backup", "zk1.example.org", "--keep", "7")
	for _, args := range []string{
		"./new", "new/", "existing", "new --server 127.0.0.1:1", "127.0.0.1:1 new",
	} {
		_, err := runCommand(t, strings.Fields("backup "+args)...)
		assert.ErrorContains(t, err, "connection refused", "zebu backup %s", args)
	}
}
