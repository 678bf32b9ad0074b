package backend

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/level"
	"zebu/test/harness/wait"
)

// TestMain also runs the process that tests kill.
func TestMain(m *testing.M) {
	switch dir := os.Getenv("BACKEND_TEST_DIR"); os.Getenv("BACKEND_TEST_ROLE") {
	case "writer":
		writeForever(dir)
	case "syncer":
		syncForever(dir)
	case "idle":
		idle(dir)
	default:
		os.Exit(m.Run())
	}
}

// request returns the request for a zxid. All histories in the tests start with the same requests.
func request(z proto.Zxid) mvcc.Message {
	g := rand.New(rand.NewPCG(uint64(z), 7))
	key := func() []byte { return fmt.Appendf(nil, "key%03d", g.IntN(400)) }
	put := func() *pb.PutRequest {
		return &pb.PutRequest{Key: key(), Value: bytes.Repeat([]byte{byte(z)}, g.IntN(3000)), Lease: int64(g.IntN(2)) * int64(z-z%100)}
	}
	switch {
	case z%100 == 0:
		return &pb.LeaseGrantRequest{ID: int64(z), TTL: 60}
	case z%100 == 77:
		return &pb.LeaseRevokeRequest{ID: int64(z-z%100) - 100}
	case z%250 == 249:
		return &pb.CompactionRequest{Revision: int64(z) / 2}
	case z%10 == 3:
		return &pb.DeleteRangeRequest{Key: key(), RangeEnd: key()}
	case z%10 == 4:
		var ops []*pb.RequestOp
		for range g.IntN(40) {
			ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put()}})
		}
		return &pb.TxnRequest{Success: ops}
	case z%10 == 5:
		return &pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: int64(z - z%100), Remaining_TTL: g.Int64N(60)}}}
	case z%40 == 21: // large for a small memtable
		return &pb.PutRequest{Key: fmt.Appendf(nil, "large%d", g.IntN(4)), Value: bytes.Repeat([]byte{byte(z)}, 50_000+g.IntN(200_000))}
	}
	return put()
}

func apply(s *mvcc.Store, z proto.Zxid, m mvcc.Message) error {
	if mvcc.Check(m, mvcc.MaxTxnOps) != nil {
		return nil
	}
	record, err := mvcc.NewRecord(m).Encode()
	if err == nil {
		_, err = s.Apply(z, record)
	}
	return err
}

// advance applies the history up to a zxid, as a server does. It also compacts in between.
func advance(s *mvcc.Store, to proto.Zxid, commit func(*mvcc.Batch) error) error {
	for z := s.Applied() + 1; z <= to; z++ {
		if err := apply(s, z, request(z)); err != nil {
			return err
		}
		s.Advance(z)
		s.CompactStep(50)
		if z%3 != 0 && z != to {
			continue
		}
		b := s.TakeBatch()
		if b == nil && z == to {
			b = s.ForceTakeBatch()
		}
		if b != nil {
			if err := commit(b); err != nil {
				return err
			}
			s.BatchCommitted(b)
		}
	}
	return nil
}

// mustOpen opens a directory and its key space.
func mustOpen(t *testing.T, dir string, memTable int64) (*Backend, *mvcc.Store) {
	t.Helper()
	b, err := open(dir, nil, memTable)
	require.NoError(t, err)
	return mustStore(t, b)
}

// compare compares a key space with the same history in memory.
func compare(t *testing.T, s *mvcc.Store) {
	t.Helper()
	mem := &mvcc.Memory{}
	model, err := mvcc.Open(mem, mvcc.Options{})
	require.NoError(t, err)
	require.NoError(t,
		advance(model, s.Applied(), func(b *mvcc.Batch) error { mem.Commit(b); return nil }))
	want, err := model.HashKV(0)
	require.NoError(t, err)
	got, err := s.HashKV(0)
	if err != nil || got != want {
		t.Fatalf("at %v: hash %+v, %v, want %+v", s.Applied(), got, err, want)
	}
	if got, want := fmt.Sprint(s.Leases()), fmt.Sprint(model.Leases()); got != want {
		t.Fatalf("at %v: leases %v, want %v", s.Applied(), got, want)
	}
	for _, l := range s.Leases() {
		if got, want := fmt.Sprint(s.LeaseKeys(l.ID)), fmt.Sprint(model.LeaseKeys(l.ID)); got != want {
			t.Fatalf("at %v: lease %d has %v, want %v", s.Applied(), l.ID, got, want)
		}
	}
}

func TestReopen(t *testing.T) {
	last := proto.Zxid(1000)
	if level.Short() {
		last = 400
	}
	dir := memoryDir(t)
	for end := proto.Zxid(200); end <= last; end += 200 {
		b, s := mustOpen(t, dir, 4<<20)
		require.Equal(t, end-200, s.Applied())
		require.NoError(t, advance(s, end, b.Commit))
		compare(t, s)
		require.NoError(t, b.Close())
	}
}

// writeForever runs in the process that is killed. It prints each zxid that it has committed.
func writeForever(dir string) {
	b, err := open(dir, nil, 1<<20)
	if err == nil {
		useSmallSegments(b)
		var s *mvcc.Store
		if s, err = mvcc.Open(b, mvcc.Options{}); err == nil {
			err = advance(s, 1<<40, func(batch *mvcc.Batch) error {
				if err := b.Commit(batch); err != nil {
					return err
				}
				_, err := fmt.Println(int64(batch.Meta.Applied))
				return err
			})
		}
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func child(t *testing.T, role, dir string) (*exec.Cmd, *bufio.Scanner) {
	t.Helper()
	cmd, lines, _ := childWithInput(t, role, dir)
	return cmd, lines
}

func childWithInput(t *testing.T, role, dir string) (*exec.Cmd, *bufio.Scanner, io.Writer) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "BACKEND_TEST_ROLE="+role, "BACKEND_TEST_DIR="+dir)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	return cmd, bufio.NewScanner(out), in
}

// TestKill kills a writing process at random times. Everything that was committed must still exist,
// and nothing may be incomplete.
func TestKill(t *testing.T) {
	rounds, spread := 6, 400
	if level.Short() {
		rounds, spread = 2, 50
	}
	dir := memoryDir(t)
	g := rand.New(rand.NewPCG(1, 2))
	var end proto.Zxid
	for range rounds {
		cmd, lines := child(t, "writer", dir)
		var committed int64
		for n := 50 + g.IntN(spread); n > 0 && lines.Scan(); n-- {
			var err error
			committed, err = strconv.ParseInt(lines.Text(), 10, 64)
			require.NoError(t, err)
		}
		cmd.Process.Kill()
		for lines.Scan() { // what it has printed before it was killed
			if z, err := strconv.ParseInt(lines.Text(), 10, 64); err == nil {
				committed = z
			}
		}
		cmd.Wait()
		b, s := mustOpen(t, dir, 1<<20)
		if s.Applied() < proto.Zxid(committed) || s.Applied() <= end {
			t.Fatalf("opened at %v, want at least the committed %d and more than %v",
				s.Applied(), committed, end)
		}
		end = s.Applied()
		compare(t, s)
		require.NoError(t, b.Close())
	}
}

// copyOpenDir copies the files of an open directory, as they are after the process has been killed.
// It starts again if Badger creates or removes files meanwhile.
func copyOpenDir(t *testing.T, dir string) string {
	t.Helper()
	listFiles := func() string {
		entries, err := os.ReadDir(dir)
		manifest, err2 := os.ReadFile(filepath.Join(dir, "MANIFEST"))
		require.NoError(t, errors.Join(err, err2))
		return fmt.Sprint(entries, string(manifest))
	}
	for range 1000 {
		before, to := listFiles(), memoryDir(t)
		err := os.CopyFS(to, noLock{os.DirFS(dir)})
		if listFiles() != before {
			continue
		}
		require.NoError(t, err)
		return to
	}
	t.Fatal("the directory changed during every copy")
	return ""
}

// noLock hides the lock file.
type noLock struct{ fs.FS }

func (n noLock) ReadDir(name string) ([]fs.DirEntry, error) {
	list, err := fs.ReadDir(n.FS, name)
	kept := list[:0]
	for _, e := range list {
		if e.Name() != "LOCK" && e.Name() != guardName {
			kept = append(kept, e)
		}
	}
	return kept, err
}

// zeroFrom fills a file with zeros from an offset on, as if that part had never reached the disk.
func zeroFrom(t *testing.T, path string, from int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	info, err := f.Stat()
	require.NoError(t, err)
	require.NoError(t, f.Truncate(from))
	require.NoError(t, f.Truncate(info.Size()))
}

func memFiles(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.mem"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	return files
}

// TestLostTail removes the end of the newest memtable's log, at different offsets. What is left
// must be an earlier state.
func TestLostTail(t *testing.T) {
	rounds := 12
	if level.Short() {
		rounds = 2
	}
	b, s := mustOpen(t, memoryDir(t), 4<<20)
	defer b.Close()
	require.NoError(t, advance(s, 300, b.Commit))
	g := rand.New(rand.NewPCG(3, 4))
	var at []proto.Zxid
	for range rounds {
		dir := copyOpenDir(t, b.dir)
		files := memFiles(t, dir)
		zeroFrom(t, files[len(files)-1], int64(g.IntN(40_000)))
		b2, s2 := mustOpen(t, dir, 4<<20)
		at = append(at, s2.Applied())
		compare(t, s2)
		require.NoError(t, advance(s2, 310, b2.Commit)) // replays the log
		compare(t, s2)
		b2.Close()
	}
	t.Log("left at", at)
}

// TestGapBetweenLogs removes the end of an older memtable's log and keeps a newer log. The newer
// one must then be removed too. The batches only renew leases, so no revision is missing.
func TestGapBetweenLogs(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), 4<<20)
	const before, lost = 100, 40
	require.NoError(t, advance(s, before, b.Commit))
	checkpoint := func(z proto.Zxid) mvcc.Message {
		return &pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{{ID: 100, Remaining_TTL: int64(z)}}}
	}
	write := func(b *Backend, s *mvcc.Store, from, to proto.Zxid) {
		t.Helper()
		for z := from; z <= to; z++ {
			require.NoError(t, apply(s, z, checkpoint(z)))
			batch := s.TakeBatch()
			require.NoError(t, b.Commit(batch))
			s.BatchCommitted(batch)
		}
	}
	short := copyOpenDir(t, b.dir)
	write(b, s, before+1, before+lost)
	z, err := b.Sync()
	require.NoError(t, err)
	require.EqualValues(t, before+lost, z)
	whole := copyOpenDir(t, b.dir)
	synced := copyOpenDir(t, b.dir)
	// The log of the next memtable is written by another process, which has opened a copy of the
	// directory.
	later := copyOpenDir(t, b.dir)
	b.Close()
	b, s = mustOpen(t, later, 4<<20)
	write(b, s, before+lost+1, before+lost+5)
	files := memFiles(t, later)
	next := files[len(files)-1]
	data, err := os.ReadFile(next)
	require.NoError(t, err)
	b.Close()
	// This is the same log, but with damage to the synced part.
	torn := memFiles(t, synced)[0]
	log, err := os.ReadFile(torn)
	require.NoError(t, err)
	zeroFrom(t, torn, int64(len(bytes.TrimRight(log, "\x00")))-100)
	for dir, at := range map[string]proto.Zxid{whole: before + lost + 5, short: before, synced: 0} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, filepath.Base(next)), data, 0o644))
		files := memFiles(t, dir)
		got, err := open(dir, nil, 4<<20)
		if at == 0 {
			assert.ErrorIs(t, err, mvcc.ErrDamaged, "without what was synced")
			now := memFiles(t, dir)
			assert.Equal(t, fmt.Sprint(files), fmt.Sprint(now),
				"refused, and changed %v to %v", files, now)
			continue
		}
		require.NoError(t, err)
		s, err := mvcc.Open(got, mvcc.Options{})
		if err != nil || s.Applied() != at {
			t.Errorf("opened at %v, %v, want %v", s.Applied(), err, at)
		}
		assert.NoError(t, got.Close())
	}
}

// TestSync checks that after a Sync, the commit records no longer refer to earlier batches.
func TestSync(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), 4<<20)
	advance(s, 300, b.Commit)
	z, err := b.Sync()
	require.NoError(t, err)
	require.EqualValues(t, 300, z)
	got, _, err := readState(b.dir)
	require.NoError(t, err)
	require.Equal(t, b.seq, got.seq)
	require.Equal(t, b.lastVersion(), got.version)
	advance(s, 303, b.Commit)
	require.NotZero(t, b.synced)
	require.Equal(t, b.seq-1, b.synced)
	dir := copyOpenDir(t, b.dir)
	b.Close()
	b, s = mustOpen(t, dir, 4<<20)
	compare(t, s)
	seq := b.seq
	require.NoError(t, b.Close())
	got, _, err = readState(dir)
	require.NoError(t, err)
	require.Equal(t, seq, got.seq)
	// Open must notice if anything is missing that Close has made durable.
	tables, err := badgerfiles.List(dir, "*.sst")
	require.NoError(t, err)
	for _, path := range tables {
		require.NoError(t, os.Remove(path))
	}
	_, err = Open(dir, nil)
	assert.ErrorIs(t, err, mvcc.ErrDamaged, "without tables")
	require.NoError(t, os.Remove(filepath.Join(dir, "MANIFEST")))
	_, err = Open(dir, nil)
	assert.ErrorIs(t, err, mvcc.ErrDamaged, "without all")
}

// TestLargeBatch commits more than Badger accepts in one write. Then it opens a directory with only
// a part of such a batch.
func TestLargeBatch(t *testing.T) {
	keys := int64(30_000)
	if level.Short() {
		keys = 8000
	}
	b, s := mustOpen(t, memoryDir(t), 4<<20)
	z := proto.Zxid(0)
	do := func(m mvcc.Message) {
		t.Helper()
		z++
		require.NoError(t, apply(s, z, m))
	}
	commit := func() {
		t.Helper()
		batch := s.TakeBatch()
		require.NoError(t, b.Commit(batch))
		s.BatchCommitted(batch)
	}
	for i := range keys {
		do(&pb.PutRequest{Key: fmt.Appendf(nil, "%06d", i), Value: []byte("x")})
	}
	do(&pb.PutRequest{Key: []byte("large"), Value: bytes.Repeat([]byte("y"), 1_500_000)})
	commit()
	do(&pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	batch := s.TakeBatch()
	// Simulate a crash after the first part.
	w := &txnWriter{db: b.db, limit: 1 << 30}
	for _, op := range batch.Ops[:5000] {
		w.add(op, 0, true)
	}
	require.NoError(t, w.commit())
	dir := copyOpenDir(t, b.dir)
	require.NoError(t, b.Commit(batch))
	s.BatchCommitted(batch)
	b.Close()
	b, s2 := mustOpen(t, dir, 4<<20)
	defer b.Close()
	require.Equal(t, keys+2, s2.Revision())
	require.Equal(t, z-1, s2.Applied())
	got, err := s2.Range(&pb.RangeRequest{Key: []byte("large")})
	require.NoError(t, err)
	require.Len(t, got.Kvs[0].Value, 1_500_000)
}

// TestImage copies a state to a directory that already has one. The import of a truncated image
// must leave the directory empty.
func TestImage(t *testing.T) {
	b, s := mustOpen(t, memoryDir(t), 4<<20)
	defer b.Close()
	advance(s, 700, b.Commit)
	view := b.View()
	advance(s, 720, b.Commit)
	var image bytes.Buffer
	require.NoError(t, mvcc.WriteImage(&image, view))
	view.Close()
	dir := memoryDir(t)
	b2, s2 := mustOpen(t, dir, 4<<20)
	advance(s2, 30, b2.Commit)
	_, err := b2.Import(bytes.NewReader(image.Bytes()[:image.Len()-5]))
	require.ErrorIs(t, err, mvcc.ErrDamaged)
	_, s2 = mustStore(t, b2)
	require.Zero(t, s2.Applied(), "after an import that failed")
	meta, err := b2.Import(&image)
	require.NoError(t, err)
	require.EqualValues(t, 700, meta.Applied)
	b2.Close()
	b2, s2 = mustOpen(t, dir, 4<<20)
	defer b2.Close()
	compare(t, s2)
	advance(s2, 720, b2.Commit)
	compare(t, s2)
}

func mustStore(t *testing.T, b *Backend) (*Backend, *mvcc.Store) {
	t.Helper()
	s, err := mvcc.Open(b, mvcc.Options{})
	require.NoError(t, err)
	return b, s
}

// TestCollect overwrites large values. Collect must free their space and lose nothing.
func TestCollect(t *testing.T) {
	versions := 60
	if level.Short() {
		versions = 15
	}
	b, s := mustOpen(t, memoryDir(t), 8<<20)
	defer func() { b.Close() }()
	z := proto.Zxid(0)
	do := func(m mvcc.Message) {
		t.Helper()
		z++
		require.NoError(t, apply(s, z, m))
		for s.CompactStep(100) {
		}
		batch := s.TakeBatch()
		require.NoError(t, b.Commit(batch))
		s.BatchCommitted(batch)
	}
	large := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1_400_000) }
	for i := range versions {
		do(&pb.PutRequest{Key: []byte("large"), Value: large(i)})
		do(&pb.CompactionRequest{Revision: s.Revision()})
	}
	dir := b.dir
	require.NoError(t, b.Close()) // this writes the deletions into tables
	b, s = mustOpen(t, dir, 8<<20)
	require.NoError(t, b.Collect())
	wait.Until(t, "the space to be free", func() bool { // Badger may still be merging
		sum := int64(0)
		tables, err := badgerfiles.List(dir, "*.sst", "*"+valueSuffix, "*"+segmentSuffix)
		for _, path := range tables {
			if info, err := os.Stat(path); err == nil {
				sum += info.Size()
			}
		}
		return err == nil && sum <= 10*1_400_000
	})
	got, err := s.Range(&pb.RangeRequest{Key: []byte("large")})
	require.NoError(t, err)
	require.True(t, bytes.Equal(got.Kvs[0].Value, large(versions-1)), "want the last value")
}

// TestRelease releases the memory of tables while they are read and written.
func TestRelease(t *testing.T) {
	last := proto.Zxid(2000)
	if level.Short() {
		last = 1000
	}
	b, s := mustOpen(t, memoryDir(t), 1<<20)
	defer b.Close()
	useNoSegments(b)
	done := make(chan error, 1)
	go func() {
		var err error
		for range 100 {
			err = errors.Join(err, b.Release())
		}
		done <- err
	}()
	require.NoError(t, advance(s, last, b.Commit))
	require.NoError(t, <-done)
	wait.Until(t, "tables to release", func() bool { return len(b.db.Tables()) > 0 })
	require.NoError(t, b.Release())
	compare(t, s)
}
