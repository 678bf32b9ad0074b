package backend

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/level"
)

const smallMemTable = 1 << 20

// syncForever runs in the process whose machine loses power. It syncs and prints the zxid. Then it
// reads a number from its input and applies as many requests, while garbage is collected. It prints
// the zxid of each batch, waits for another line, and starts again.
func syncForever(dir string) {
	fail := func(err error) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	b, err := open(dir, nil, smallMemTable)
	if err != nil {
		fail(err)
	}
	useSmallSegments(b)
	s, err := mvcc.Open(b, mvcc.Options{})
	if err != nil {
		fail(err)
	}
	in := bufio.NewScanner(os.Stdin)
	for {
		z, err := b.Sync()
		if err != nil {
			fail(err)
		}
		fmt.Println("synced", int64(z))
		if !in.Scan() {
			os.Exit(0)
		}
		go func() {
			if err := b.Collect(); err != nil {
				fail(err)
			}
		}()
		n, err := strconv.Atoi(in.Text())
		if err != nil {
			fail(err)
		}
		err = advance(s, s.Applied()+proto.Zxid(n), func(batch *mvcc.Batch) error {
			if err := b.Commit(batch); err != nil {
				return err
			}
			_, err := fmt.Println("committed", int64(batch.Meta.Applied))
			return err
		})
		if err != nil {
			fail(err)
		}
		in.Scan()
	}
}

// dirContents are the files of a directory.
type dirContents map[string][]byte

func readFiles(t *testing.T, dir string) dirContents {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	f := dirContents{}
	for _, e := range entries {
		if e.Name() == "LOCK" || e.Name() == guardName {
			continue
		}
		f[e.Name()], err = os.ReadFile(filepath.Join(dir, e.Name()))
		require.NoError(t, err)
	}
	return f
}

// write creates a directory with these files. Pages of zeros use no space.
func (f dirContents) write(t *testing.T, dir string) {
	t.Helper()
	for name, data := range f {
		file, err := os.Create(filepath.Join(dir, name))
		require.NoError(t, err)
		for at := 0; at < len(data); at += page {
			part := data[at:min(at+page, len(data))]
			if !isZero(part) {
				_, err := file.WriteAt(part, int64(at))
				require.NoError(t, err)
			}
		}
		require.NoError(t, errors.Join(file.Truncate(int64(len(data))), file.Close()))
	}
}

const page = 4096

func isZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }

// partialWrite returns a possible state of a file on disk. Each page is either the one in old,
// which was all on disk, or the one in now.
func partialWrite(g *rand.Rand, old, now []byte) []byte {
	torn := make([]byte, len(now))
	copy(torn, old)
	probability := []float64{0, 0.03, 0.5, 0.9, 0.98, 1}[g.IntN(6)]
	for at := 0; at < len(now); at += page {
		if g.Float64() < probability {
			copy(torn[at:min(at+page, len(now))], now[at:])
		}
	}
	return torn
}

// afterPowerLoss returns a possible state of the disk after a power failure. At the last Sync, the
// disk had everything in old. The system has written the changes in now since, but only what Badger
// has synced is certain to be on disk.
func afterPowerLoss(g *rand.Rand, t *testing.T, old, now dirContents) dirContents {
	t.Helper()
	left := dirContents{}
	old = withSyncedLogs(t, old, now)
	tables := manifestOf(t, now)
	names := slices.Sorted(maps.Keys(now)) // sorted, so that a seed always has the same result
	for _, name := range names {
		data := now[name]
		var id uint64
		_, err := fmt.Sscanf(name, "%d.sst", &id)
		isTable := err == nil && strings.HasSuffix(name, ".sst")
		switch {
		case isTable && tables[id] != nil, name == "KEYREGISTRY", name == stateName:
			left[name] = data
		case isValueFile(name): // see TestValueFileAndPowerLoss
			left[name] = data
		case isSegment(name): // see TestSegmentsAndPowerLoss; more values were being written
			left[name] = append(slices.Clone(data), make([]byte, g.IntN(3)*1000)...)
		case name == "MANIFEST":
			left[name] = slices.Clone(data)
			if g.IntN(3) == 0 { // the next change was in progress
				next := []byte("\x00\x00\x00\x0a\x12\x34\x56\x78\x0a\x08\x08\x7f\x28\x01")
				left[name] = append(left[name], next[:g.IntN(len(next))]...)
				left[name] = append(left[name], make([]byte, g.IntN(2)*g.IntN(20))...)
			}
		case old[name] == nil && g.IntN(6) == 0: // its name was not written
		case old[name] == nil && g.IntN(6) == 0: // nor its size
			left[name] = partialWrite(g, nil, data[:g.IntN(2)*g.IntN(len(data)+1)])
		default:
			left[name] = partialWrite(g, old[name], data)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		// A removed file may still exist, as it was or emptied.
		if _, ok := now[name]; !ok && g.IntN(4) == 0 {
			left[name] = old[name][:len(old[name])*g.IntN(2)]
		}
	}
	if g.IntN(4) == 0 { // a table was being written
		left["099999.sst"] = make([]byte, g.IntN(3)*1000)
	}
	if g.IntN(4) == 0 { // a large value was being written
		left["99999-0"+valueSuffix] = make([]byte, g.IntN(3)*1000)
	}
	if g.IntN(4) == 0 { // a segment was being created
		left["099999"+segmentSuffix] = make([]byte, g.IntN(3)*1000)
	}
	return left
}

// withSyncedLogs adds to old what the Backend has synced by itself since, to remove files: the logs
// up to the write that STATE names.
func withSyncedLogs(t *testing.T, old, now dirContents) dirContents {
	t.Helper()
	if bytes.Equal(old[stateName], now[stateName]) {
		return old
	}
	dir := t.TempDir()
	dirContents{stateName: now[stateName]}.write(t, dir)
	s, _, err := readState(dir)
	require.NoError(t, err)
	old = maps.Clone(old)
	for name, data := range now {
		if filepath.Ext(name) != ".mem" {
			continue
		}
		if end := badgerfiles.LogEnd(data, s.version); end > 0 {
			old[name] = data[:end]
		}
	}
	return old
}

func isSegment(name string) bool { return strings.HasSuffix(name, segmentSuffix) }

func isValueFile(name string) bool { return strings.HasSuffix(name, valueSuffix) }

func manifestOf(t *testing.T, f dirContents) badgerfiles.TableSet {
	t.Helper()
	dir := t.TempDir()
	dirContents{"MANIFEST": f["MANIFEST"]}.write(t, dir)
	tables, _, err := badgerfiles.ReadManifest(dir)
	require.NoError(t, err)
	return tables
}

// describe returns a description of a state.
func describe(t *testing.T, s *mvcc.Store) string {
	t.Helper()
	hash, err := s.HashKV(0)
	require.NoError(t, err)
	all := fmt.Sprint(s.Applied(), s.Revision(), hash, s.Leases())
	for _, l := range s.Leases() {
		all += fmt.Sprint(s.LeaseKeys(l.ID))
	}
	return all
}

// memoryDir returns a directory in memory if possible. The test simulates the disk, so it does not
// need a real one.
func memoryDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "backend")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// process is a process that runs syncForever.
type process struct {
	t     *testing.T
	dir   string
	cmd   *exec.Cmd
	lines chan string
	in    io.Writer
}

func startProcess(t *testing.T, dir string) *process {
	t.Helper()
	cmd, scan, in := childWithInput(t, "syncer", dir)
	p := &process{t, dir, cmd, make(chan string, 1000), in}
	go func() {
		for scan.Scan() {
			p.lines <- scan.Text()
		}
		close(p.lines)
	}()
	return p
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// readUntil reads lines until one begins with the given text, and returns the number in that line.
func (p *process) readUntil(what string) proto.Zxid {
	p.t.Helper()
	for line := range p.lines {
		if n, ok := strings.CutPrefix(line, what+" "); ok {
			z, err := strconv.ParseInt(n, 10, 64)
			require.NoError(p.t, err)
			return proto.Zxid(z)
		}
	}
	p.t.Fatal("the process has ended")
	return 0
}

// changes returns the contents of the directory each time its list of files has changed. It stops
// when the file STATE differs from that in old, because the process has then synced.
func (p *process) changes(old dirContents) (all []dirContents) {
	p.t.Helper()
	for before := ""; len(p.lines) == 0; {
		entries, err := os.ReadDir(p.dir)
		require.NoError(p.t, err)
		if now := fmt.Sprint(entries); now != before {
			before = now
			have := p.files()
			if !bytes.Equal(have[stateName], old[stateName]) {
				return all // the process is about to report that
			}
			all = append(all, have)
		}
	}
	return all
}

// recoveredStates are the states that were restored.
type recoveredStates struct {
	t     *testing.T
	found map[proto.Zxid]map[string]string // descriptions of the states, and where each comes from
	n     int
}

func (rs *recoveredStates) record(label string, s *mvcc.Store) {
	rs.t.Helper()
	z := s.Applied()
	if rs.found[z] == nil {
		rs.found[z] = map[string]string{}
	}
	rs.found[z][describe(rs.t, s)] = label
}

// open opens what is left on disk. If replay is not 0, it replays the history up to that zxid.
func (rs *recoveredStates) open(label string, left dirContents, synced, replay proto.Zxid) {
	rs.t.Helper()
	rs.n++
	dir := memoryDir(rs.t)
	defer os.RemoveAll(dir)
	left.write(rs.t, dir)
	b, err := open(dir, nil, smallMemTable)
	require.NoError(rs.t, err, label)
	_, s := mustStore(rs.t, b)
	if s.Applied() < synced {
		rs.t.Fatalf("%s: opened at %v, synced at %v", label, s.Applied(), synced)
	}
	rs.record(label, s)
	if s.Applied() < replay {
		require.NoError(rs.t, advance(s, replay, b.Commit))
		require.NoError(rs.t, b.Close())
		b, s = mustOpen(rs.t, dir, smallMemTable)
		rs.record(label+" and replay", s)
	}
	require.NoError(rs.t, b.Close())
}

// compare compares all states with the same history in memory.
func (rs *recoveredStates) compare() {
	rs.t.Helper()
	mem := &mvcc.Memory{}
	model, err := mvcc.Open(mem, mvcc.Options{})
	require.NoError(rs.t, err)
	for _, z := range slices.Sorted(maps.Keys(rs.found)) {
		require.NoError(rs.t,
			advance(model, z, func(b *mvcc.Batch) error { mem.Commit(b); return nil }))
		want := describe(rs.t, model)
		for got, label := range rs.found[z] {
			assert.Equal(rs.t, want, got, label)
		}
	}
}

// TestPowerLoss simulates a power failure at random times while a process commits and syncs. The
// state of the last Sync or a later one must be restored, and must be usable. Then the power fails
// again during the recovery.
func TestPowerLoss(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("stops processes")
	}
	const replays = 6
	rounds, losses, again, minStates := 8, 24, 3, 24
	if level.Short() {
		rounds, losses, again, minStates = 2, 4, 1, 2
	}
	g := rand.New(rand.NewPCG(8, 9))
	rs := &recoveredStates{t: t, found: map[proto.Zxid]map[string]string{}}
	p := startProcess(t, memoryDir(t))
	defer func() { p.kill() }()
	for round := range rounds {
		synced := p.readUntil("synced")
		old := p.files()
		n := 20 + g.IntN(280)
		fmt.Fprintln(p.in, n)
		last := synced + proto.Zxid(n)
		for stop := synced + proto.Zxid(g.IntN(n)); p.readUntil("committed") < stop; {
		}
		now := p.files()
		fmt.Fprintln(p.in)
		var left dirContents
		for seed := range losses {
			left = afterPowerLoss(rand.New(rand.NewPCG(uint64(round), uint64(seed))), t, old, now)
			replay := last
			if seed%replays != 0 {
				replay = 0
			}
			rs.open(fmt.Sprintf("round %d, seed %d", round, seed), left, synced, replay)
		}
		if round%2 == 0 {
			continue
		}
		p.kill()
		dir := memoryDir(t)
		left.write(t, dir)
		p = startProcess(t, dir)
		for _, now := range p.changes(left) {
			for range again {
				rs.open(fmt.Sprintf("round %d, again, %d", round, rs.n), afterPowerLoss(g, t, left, now), synced, 0)
			}
		}
	}
	rs.compare()
	t.Logf("%d losses, %d different states", rs.n, len(rs.found))
	assert.GreaterOrEqual(t, len(rs.found), minStates,
		"the power failures led to too few different states")
}

// TestCorruption flips a bit in data that is certain to be on disk. Open must refuse the directory,
// unless the bit does not matter.
func TestCorruption(t *testing.T) {
	const end = 500
	tries := 90
	if level.Short() {
		tries = 8
	}
	dir := memoryDir(t)
	b, s := mustOpen(t, dir, smallMemTable)
	require.NoError(t, advance(s, end, b.Commit))
	require.NoError(t, b.Close())
	closed := readFiles(t, dir)
	b, s = mustOpen(t, dir, 8*smallMemTable) // keeps the rest in its log
	setSegments(b, 1500, 1<<30)
	require.NoError(t, advance(s, end+150, b.Commit))
	_, err := b.Sync()
	require.NoError(t, err)
	synced := readFiles(t, copyOpenDir(t, dir))
	require.NoError(t, b.Close())
	rs := &recoveredStates{t: t, found: map[proto.Zxid]map[string]string{}}
	g := rand.New(rand.NewPCG(5, 6))
	rejected := map[string]int{}
	for try := range tries {
		all, at := maps.Clone(closed), proto.Zxid(end)
		if try%2 == 1 {
			all, at = maps.Clone(synced), end+150
		}
		names := slices.Sorted(maps.Keys(all))
		isOutline := func(name string) bool { return filepath.Ext(name) == outlineSuffix }
		names = slices.DeleteFunc(names, isOutline) // Open does not need them
		// Most files have large values. Keep one of them, so that the others are chosen too.
		someValue := names[slices.IndexFunc(names, isValueFile)]
		names = append(slices.DeleteFunc(names, isValueFile), someValue)
		name := names[g.IntN(len(names))]
		data := slices.Clone(all[name])
		if len(data) == 0 {
			continue
		}
		// Test the beginning and the end of a file more often, because they contain headers and
		// indexes.
		where := []int{g.IntN(len(data)), g.IntN(min(len(data), 200)), len(data) - 1 - g.IntN(min(len(data), 200))}[g.IntN(3)]
		data[where] ^= 1 << g.IntN(8)
		all[name] = data
		left := memoryDir(t)
		all.write(t, left)
		label := fmt.Sprintf("try %d: %s at %d of %d", try, name, where, len(data))
		inspected := Check(left)
		b, s, err := openStore(left, 8*smallMemTable)
		assert.Equal(t, err == nil, inspected == nil,
			"%s: Check says %v, and Open %v", label, inspected, err)
		if err != nil {
			assert.ErrorIs(t, err, mvcc.ErrDamaged, label)
			rejected[filepath.Ext(name)]++
			os.RemoveAll(left)
			continue
		}
		if s.Applied() != at {
			t.Errorf("%s: opened at %v, want %v", label, s.Applied(), at)
		}
		rs.record(label, s)
		require.NoError(t, b.Close())
		os.RemoveAll(left)
	}
	rs.compare()
	t.Log("rejected", rejected)
	if level.Short() {
		return // too few tries to reach each type of file
	}
	for _, suffix := range []string{".sst", ".mem", valueSuffix, segmentSuffix, ""} {
		assert.NotZero(t, rejected[suffix],
			"no corruption was detected in files of the type %q", suffix)
	}
}
