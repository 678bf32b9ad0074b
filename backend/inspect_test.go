package backend

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/backend/internal/badgerfiles"
	"zebu/mvcc"
	"zebu/proto"
)

// requireSameAsOpen checks that Inspect finds in a directory what Open finds there.
func requireSameAsOpen(t *testing.T, dir string) Contents {
	t.Helper()
	got, err := Inspect(dir)
	if err != nil {
		t.Fatal(err)
	}
	b, s := mustOpen(t, dir, memTableSize)
	if want := (Contents{Applied: s.Applied(), Empty: s.Empty()}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	mustClose(t, b)
	return got
}

// TestInspect reads records from tables, and from the logs of a process that was killed. The name
// of the directory has the characters of a pattern.
func TestInspect(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "zk[1]")
	requireSameAsOpen(t, dir)
	for i, request := range []mvcc.Message{
		&pb.LeaseGrantRequest{ID: 1, TTL: 100},
		&pb.LeaseRevokeRequest{ID: 1},
		&pb.PutRequest{Key: []byte("k")},
	} {
		b, s := mustOpen(t, dir, memTableSize)
		if err := errors.Join(apply(s, proto.Zxid(i+1), request), b.Commit(s.Take())); err != nil {
			t.Fatal(err)
		}
		mustSync(t, b)
		killed := filepath.Join(memoryDir(t), "[x")
		if err := os.Rename(copyOpenDir(t, dir), killed); err != nil {
			t.Fatal(err)
		}
		mustClose(t, b)
		for _, dir := range []string{killed, dir} {
			if c := requireSameAsOpen(t, dir); c.Applied != proto.Zxid(i+1) || c.Empty != (i == 1) {
				t.Errorf("after %v: %+v", request, c)
			}
		}
	}
}

func TestInspectVerifiesValueFiles(t *testing.T) {
	dir := memoryDir(t)
	b, s := mustOpen(t, dir, smallMemTable)
	putLarge(t, b, s, "k", 1)
	putLarge(t, b, s, "k", 2)
	compactAll(t, b, s)
	mustClose(t, b)
	requireSameAsOpen(t, dir) // the file of the first value is gone
	files, err := badgerfiles.List(dir, "*"+valueSuffix)
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	for _, damage := range []func() error{
		func() error { return os.WriteFile(files[0], make([]byte, 2*largeSize), 0o600) },
		func() error { return os.Remove(files[0]) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		if err := Check(dir); !errors.Is(err, mvcc.ErrDamaged) {
			t.Errorf("got %v", err)
		}
	}
}
