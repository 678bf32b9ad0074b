package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/test/harness/level"
)

var (
	snapsAt = filepath.FromSlash("/data/version-2/")
	logsAt  = filepath.FromSlash("/logs/version-2/")
)

// A step is something that a server, an operator or another program does.
type step = func(*machine) error

// scenario is a row of TestPowerCutAtEachCall. Its files have snapshots at 0, 4, 8 and 12, logs
// that begin at 1, 5, 9, 13 and 17 and end at 20, and the epochs 1.
type scenario struct{ before, swept []step }

func scenarios() map[string]scenario {
	running, initialize := []step{start}, filepath.Join(logsAt, "..", initializeName)
	return map[string]scenario{
		"first start": {[]step{wipe}, []step{start, resume, enterEpoch}},
		"initialize":  {[]step{put(initialize, ""), settle}, running},
		"append":      {running, []step{logBatch, logBatch, syncMark, logBatch, stop}},
		"snapshot":    {running, []step{snapshot, logBatch}},
		"epoch":       {running, []step{enterEpoch}},
		"purge": {
			[]step{start, snapshot},
			[]step{func(m *machine) error { return m.s.Purge(MinRetain, Period{}) }},
		},
		"purge after resyncs": {
			[]step{start, resync(24), logBatch, resync(32)},
			[]step{func(m *machine) error { return m.s.PurgeReplaced() }},
		},
		"truncate a log":          {running, []step{truncateTo(17)}},
		"truncate to a snapshot":  {running, []step{truncateTo(6)}},
		"resync":                  {running, []step{resync(24), logBatch}},
		"resync to an older zxid": {running, []step{resync(16), logBatch}},
		"resync after divergence": {running, []step{diverge, resync(12), logBatch}},
		"start after an interrupted resync": {
			[]step{start, func(m *machine) error {
				m.mayEndAt(24)
				return errors.Join(m.s.BeginReplace(24), writeSnapshot(m.s, 24))
			}},
			running,
		},
		"resync after a loss": {
			[]step{remove(logsAt + "log.11"), settle, mustRefuse},
			[]step{start, resume},
		},
		"full disk": {[]step{start, logBatch, logBatch, fillDisk}, running},
		"full disk and an empty log": {
			[]step{wipe, start, snapshot, removeMarks, put(logsAt+"log.1", ""), settle, fillDisk},
			running,
		},
		"torn tail after a failed fsync": {[]step{start, tearTail}, running},
		"snapshot copied in": {
			[]step{putSnapshot("snapshot.18", 24), upTo(24)},
			running,
		},
		"misnamed snapshot": {
			[]step{
				start, resync(32), stop, putSnapshot("snapshot.18", 28), settle, start,
				truncateTo(24), upTo(28),
			},
			[]step{restoreHistory, logBatch},
		},
		"epochs copied in": {[]step{putEpochs("2", "2", [2]proto.Epoch{2, 2})}, running},
		"another program has truncated": {
			[]step{
				putEpochs("2", "2", [2]proto.Epoch{2, 2}), remove(logsAt + "log.11"), settle,
				func(m *machine) error { m.least.last = 16; return nil },
			},
			running,
		},
		"another program has left a corrupt epoch": {
			[]step{putEpochs("2", "x", [2]proto.Epoch{2, corruptEpoch}), settle},
			running,
		},
	}
}

func baseOfScenarios(t *testing.T) (*machine, diskFiles) {
	base := newMachine(t, diskFiles{})
	require.NoError(t, base.do(wipe, start, enterEpoch))
	for range 4 {
		require.NoError(t, base.do(snapshot, logBatch, roll))
	}
	require.NoError(t, base.do(logBatch, stop))
	return base, base.disk.lose(func() bool { return false })
}

// A power cut cannot show an ignored error if a later fsync does the same work.
func TestEachFailedFsyncIsReported(t *testing.T) {
	base, files := baseOfScenarios(t)
	for name, sc := range scenarios() {
		for call, faulted := 1, true; faulted; call++ {
			m := newMachine(t, files)
			m.least, m.most, m.syncsOnly = base.least, base.most, true
			require.NoError(t, m.do(sc.before...))
			m.untilFault, m.previous = call, ""
			err := m.do(sc.swept...)
			require.False(t, m.mustFail && err == nil, "%s: %s is not reported", name, m.fault)
			faulted = m.fault != ""
		}
	}
}

// TestPowerCutAtEachCall cuts the power before each call that changes the disk, and after each
// step. It repeats that with a kill or an error at each fsync (at the level long, at each call),
// and goes on cutting while the server restarts and logs again.
func TestPowerCutAtEachCall(t *testing.T) {
	syncsOnly := !level.Long()
	base, files := baseOfScenarios(t)
	for name, sc := range scenarios() {
		t.Run(name, func(t *testing.T) {
			checked := map[string]bool{}
			for _, kills := range []bool{true, false} {
				for call, faulted := 1, true; faulted; call++ {
					m := newMachine(t, files)
					m.least, m.most, m.syncsOnly = base.least, base.most, syncsOnly
					require.NoError(t, m.do(sc.before...))
					m.checked, m.untilFault, m.kills = checked, call, kills
					err := m.do(sc.swept...)
					faulted = m.fault != ""
					if !faulted {
						require.NoError(t, err)
					}
					m.untilFault, m.isKilled, m.isFull = 0, false, false
					require.NoError(t, m.do(start, resume), "after %s", m.fault)
				}
			}
		})
	}
}

// state is what a start finds.
type state struct {
	last, mark proto.Zxid
	epochs     [2]proto.Epoch // acceptedEpoch and currentEpoch
}

const (
	noEpoch      proto.Epoch = -1
	corruptEpoch proto.Epoch = -2
)

// promise is what a start must find after a power cut.
type promise struct {
	least, most state
	mayRefuse   bool     // the history may count as corrupt
	gone        []string // files that a completed step has removed
}

// machine runs a store, and keeps track of what that has promised.
type machine struct {
	promise
	t       *testing.T
	disk    *unorderedDisk
	s       *Store
	refusal string   // why the last start has refused the history
	isFull  bool     // no file can be created
	foreign []string // the files that another program has written

	checked    map[string]bool // the power cuts that have been checked; nil if there are none
	syncsOnly  bool            // other calls do not fail
	untilFault int             // counts the calls down
	kills      bool            // the fault is a kill, and not an error
	isKilled   bool
	mustFail   bool   // the fault is a failed fsync that the step must report
	previous   string // the file of the last call
	fault      string // what has happened
}

func newMachine(t *testing.T, files diskFiles) *machine {
	return &machine{t: t, disk: &unorderedDisk{Crashing: files.disk()}}
}

func (m *machine) do(steps ...step) error {
	for _, step := range steps {
		before := m.disk.paths()
		if err := step(m); err != nil {
			return err
		}
		for _, path := range before {
			name := filepath.Base(path)
			mayReturn := strings.Contains(name, "tmp") || strings.HasPrefix(name, copyPrefix)
			if m.checked != nil && !mayReturn && !m.disk.has(path) {
				m.gone = append(m.gone, path)
			}
		}
		m.cutPower("the end of a step")
	}
	return nil
}

// onCall is called before each call of the file system.
func (m *machine) onCall(op vfs.Op, name string) *vfs.Fault {
	m.disk.FailSyncs(false)
	if m.isKilled {
		return &vfs.Fault{Err: vfs.ErrCrashed}
	}
	if m.isFull && op == vfs.OpCreate {
		return &vfs.Fault{Err: syscall.ENOSPC}
	}
	isSync := op == vfs.OpSync || op == vfs.OpSyncDir
	isRead := slices.Contains([]vfs.Op{vfs.OpRead, vfs.OpReadDir, vfs.OpStat, vfs.OpOpen}, op)
	if isRead || op == vfs.OpClose || (m.syncsOnly && !isSync) {
		return nil
	}
	call := fmt.Sprint(op, " ", name)
	m.cutPower(call)
	// A recorder only warns of some failures. Its package tests that.
	isOfMark := strings.Contains(name, "historyEnd") ||
		(op == vfs.OpSyncDir && strings.Contains(m.previous, copyPrefix+"historyEnd")) ||
		(op == vfs.OpSyncDir && m.isFull && strings.HasSuffix(m.previous, "historyEnd"))
	m.previous = name
	m.untilFault--
	switch {
	case m.untilFault != 0:
		return nil
	case m.kills:
		m.fault, m.isKilled = "a kill at "+call, true
		return &vfs.Fault{Err: vfs.ErrCrashed}
	}
	m.fault, m.mustFail = "an error at "+call, isSync && !isOfMark
	// A start copies no snapshot or epoch, so it cannot save another program's from a failed fsync.
	if op == vfs.OpSync && !slices.Contains(m.foreign, name) {
		m.disk.FailSyncs(true) // no later fsync writes these pages
		return nil
	}
	return &vfs.Fault{Err: syscall.EIO}
}

// cutPower starts a server from each state that a power cut could leave now.
func (m *machine) cutPower(at string) {
	if m.checked == nil {
		return
	}
	m.gone = slices.DeleteFunc(m.gone, m.disk.has)
	promised := fmt.Sprint(m.promise)
	for left := range m.disk.powerCuts() {
		names := slices.Sorted(maps.Keys(left))
		key := []string{promised}
		for _, name := range names {
			key = append(key, name, left[name])
		}
		if key := strings.Join(key, "\n"); !m.checked[key] {
			m.checked[key] = true
			require.NoError(m.t, m.check(left), "a power cut at %s, after %q, has left %v",
				at, m.fault, names)
		}
	}
}

func (p *promise) check(left diskFiles) error {
	for _, path := range p.gone {
		if _, ok := left[path]; ok {
			return fmt.Errorf("%s is back", path)
		}
	}
	s, err := Open(overlapOptions(left.disk()))
	if err != nil {
		return err
	}
	res, err := replayAll(s)
	_, refused := CorruptionReason(err)
	switch {
	case refused && p.mayRefuse:
	case err != nil:
		return err
	case res.LastZxid < p.least.last || res.LastZxid > p.most.last:
		return fmt.Errorf("the history ends at %v, want %v to %v",
			res.LastZxid, p.least.last, p.most.last)
	case res.Mark < p.least.mark:
		return fmt.Errorf("a loss after %v would be unnoticed, want %v", res.Mark, p.least.mark)
	}
	epochs, err := readEpochs(s)
	for i, e := range epochs {
		if err == nil && (e < p.least.epochs[i] || e > p.most.epochs[i]) {
			err = fmt.Errorf("got the epochs %v, want %v to %v",
				epochs, p.least.epochs, p.most.epochs)
		}
	}
	return err
}

func replayAll(s *Store) (Restored, error) {
	res, err := s.Restore(NopBuilder{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
	if err == nil && res.SnapshotZxid+proto.Zxid(res.Txns) != res.LastZxid {
		err = fmt.Errorf("the history has a gap: %+v", res)
	}
	return res, err
}

func readEpochs(s *Store) (epochs [2]proto.Epoch, err error) {
	for i, read := range []func() (proto.Epoch, error){s.AcceptedEpoch, s.CurrentEpoch} {
		epochs[i], err = read()
		if _, damaged := CorruptionReason(err); damaged {
			epochs[i] = corruptEpoch
		} else if errors.Is(err, fs.ErrNotExist) {
			epochs[i] = noEpoch
		} else if err != nil {
			return epochs, err
		}
	}
	return epochs, nil
}

// start ends the process, if there is one, and starts another. The server acts on what it finds, so
// that must be durable.
func start(m *machine) (err error) {
	m.disk.Kill()
	if m.s, err = Open(overlapOptions(vfs.NewFaulty(m.disk, m.onCall))); err != nil {
		return err
	}
	if err := m.do(restoreHistory); err != nil {
		return err
	}
	epochs, err := readEpochs(m.s)
	if err == nil {
		m.least.epochs, m.most.epochs = epochs, epochs
	}
	return err
}

func restoreHistory(m *machine) error {
	wasRunning := m.s.log.mark.IsOpen()
	res, err := replayAll(m.s)
	m.refusal, _ = CorruptionReason(err)
	if m.refusal != "" && m.mayRefuse {
		return nil
	}
	if err == nil {
		require.True(m.t, m.least.last <= res.LastZxid && res.LastZxid <= m.most.last,
			"after %s: restored %v, want %+v", m.fault, res.LastZxid, m.promise)
		m.endsAt(res.LastZxid)
	}
	if err == nil && !wasRunning && m.s.log.mark.IsOpen() {
		m.least.mark = res.LastZxid
	}
	return err
}

func (m *machine) endsAt(z proto.Zxid) { m.least.last, m.most.last, m.mayRefuse = z, z, false }

// resume does what a server does after a start, up to its first write.
func resume(m *machine) error {
	if m.refusal != "" {
		recordDamage := func(m *machine) error { return m.s.SetIncomplete(m.refusal) }
		if err := m.do(recordDamage, mustRefuse, resync(24), enterEpoch); err != nil {
			return err
		}
		m.mayRefuse = false
	}
	if _, ok := m.s.LastSnapshot(); !ok {
		return m.do(snapshot, logBatch)
	}
	return logBatch(m)
}

func logBatch(m *machine) error {
	m.most.last += 4
	err := m.s.Log().Append(batchOf(m.least.last+1, m.most.last, 100))
	if err == nil {
		m.endsAt(m.most.last)
	}
	return err
}

func roll(m *machine) error { m.s.Log().Roll(); return nil }

func snapshot(m *machine) error { return writeSnapshot(m.s, m.least.last) }

func syncMark(m *machine) error { return m.marked(m.s.SyncHistoryEnd()) }

func stop(m *machine) error { return m.marked(m.s.Close()) }

func (m *machine) marked(err error) error {
	if err == nil {
		m.least.mark = m.least.last
	}
	return err
}

func enterEpoch(m *machine) error {
	e, mark := max(m.most.epochs[0], 0)+1, m.least.mark
	m.least.mark = 0 // an epoch without its copy looks like another program's, which voids the mark
	for i, set := range []func(proto.Epoch) error{m.s.SetAcceptedEpoch, m.s.SetCurrentEpoch} {
		m.most.epochs[i] = e
		if err := set(e); err != nil {
			return err
		}
		m.least.epochs[i] = e
	}
	m.least.mark = mark
	return nil
}

// mayEndAt allows the history to end anywhere between its present end and z.
func (m *machine) mayEndAt(z proto.Zxid) {
	m.least.last, m.least.mark = min(m.least.last, z), min(m.least.mark, z)
	m.most.last = max(m.most.last, z)
}

func truncateTo(z proto.Zxid) step {
	return func(m *machine) error {
		m.mayEndAt(z)
		err := m.s.Truncate(z)
		if err == nil {
			m.endsAt(z)
		}
		return err
	}
}

// resync installs a leader's snapshot.
func resync(z proto.Zxid) step {
	return func(m *machine) error {
		m.mayEndAt(z)
		if m.mayRefuse { // nothing but the leader's state may be accepted
			m.least.last, m.least.mark, m.most.last = z, 0, z
		}
		err := m.do(
			func(m *machine) error { return m.s.BeginReplace(z) },
			func(m *machine) error { return writeSnapshot(m.s, z) },
			func(m *machine) error { return m.s.EndReplace(z) },
		)
		if err == nil {
			m.least.last, m.most.last = z, z
			m.mayRefuse = m.refusal != "" // until the next epoch
		}
		return err
	}
}

func diverge(m *machine) error {
	m.mayRefuse = true
	if err := m.s.SetDiverged(); err != nil {
		return err
	}
	return mustRefuse(m)
}

func mustRefuse(m *machine) error {
	m.mayRefuse, m.most.last = true, -1
	return nil
}

// tearTail fails the fsync of a batch of several pages. Then the end of the batch drops out of the
// cache, so the next process reads its first transactions, which are not on disk, and a torn one.
func tearTail(m *machine) error {
	if err := logBatch(m); err != nil {
		return err
	}
	log := m.s.Log()
	batch := batchOf(m.least.last+1, m.least.last+3, 2500)
	m.most.last += 2
	records := batch.seal()
	m.disk.FailSyncs(true)
	f, err := m.disk.OpenWrite(log.name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(records[:len(records)-2000], log.pos)
	require.ErrorIs(m.t, f.Sync(), syscall.EIO)
	return err
}

// The remaining steps are those of operators and other programs, which do not sync.

func wipe(m *machine) error {
	m.disk = &unorderedDisk{Crashing: vfs.NewCrashing(nil)}
	m.least = state{epochs: [2]proto.Epoch{noEpoch, noEpoch}}
	m.most = m.least
	return nil
}

// settle lets the system write everything to disk.
func settle(m *machine) error {
	m.disk = &unorderedDisk{Crashing: m.disk.lose(func() bool { return false }).disk()}
	m.least.epochs = m.most.epochs
	return nil
}

// fillDisk makes a start give up the mark if it cannot overwrite it.
func fillDisk(m *machine) error {
	m.isFull, m.least.mark = true, 0
	return nil
}

func removeMarks(m *machine) error { return m.s.log.mark.Remove() }

func remove(path string) step { return func(m *machine) error { return m.disk.Remove(path) } }

func put(path, text string) step {
	return func(m *machine) error {
		m.foreign = append(m.foreign, path)
		f, err := m.disk.OpenWrite(path)
		if err != nil {
			f, err = m.disk.Create(path)
		}
		if err != nil {
			return err
		}
		return vfs.Content([]byte(text))(f)
	}
}

func putEpochs(accepted, current string, read [2]proto.Epoch) step {
	return func(m *machine) error {
		m.most.epochs, m.least.mark = read, 0
		return m.do(put(snapsAt+acceptedEpochName, accepted), put(snapsAt+currentEpochName, current))
	}
}

func putSnapshot(name string, z proto.Zxid) step {
	return func(m *machine) error {
		var b strings.Builder
		err := WriteSnapshotStream(&b, image(z), SnapshotTails{Digest: true, LastZxid: true})
		return errors.Join(err, put(snapsAt+name, b.String())(m))
	}
}

// upTo lets a start find a later snapshot, which a power cut may have left incomplete.
func upTo(z proto.Zxid) step {
	return func(m *machine) error {
		m.most.last, m.mayRefuse = z, true
		return nil
	}
}

// A power cut must not take the data away with any of the directories that startup has created.
func TestNewParentDirectoriesAreDurable(t *testing.T) {
	disk := &unorderedDisk{Crashing: vfs.NewCrashing(nil)}
	opt := overlapOptions(disk.Crashing)
	opt.FS, opt.DataDir, opt.LogDir = disk, filepath.FromSlash("/a/b/c/d"), filepath.FromSlash("/e/f/g")
	s, err := Open(opt)
	require.NoError(t, err)
	defer s.Close()
	for _, change := range disk.unsynced {
		require.Equal(t, "version-2", filepath.Base(change.dir), "%v can be lost", change.before)
	}
}
