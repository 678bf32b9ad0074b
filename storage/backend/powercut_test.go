package backend

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// sweptRun is one run of a process whose machine may lose power.
type sweptRun struct {
	dir    string
	b      *Backend
	store  *mvcc.Store
	states []string // those that it has had, in their order
	note   func(string)
}

type sweptStep = func(*sweptRun) error

// TestPowerCutAtEachCall requires the state that was last reported as durable, or a later one.
func TestPowerCutAtEachCall(t *testing.T) {
	source, s := mustOpen(t, memoryDir(t), smallMemTable)
	require.NoError(t, source.Commit(put(t, s, "imported", object(1))))
	var image bytes.Buffer
	view := source.View()
	require.NoError(t, mvcc.WriteImage(&image, view))
	view.Close()
	mustClose(t, source)
	log.SetOutput(exitCatcher{})
	t.Cleanup(func() { log.SetOutput(os.Stderr) })

	open, sync, restart := (*sweptRun).open, (*sweptRun).sync, (*sweptRun).restart
	inline, inSegment, inFile := putOf(1), putOf(objectSize), putOf(60_000)
	for name, tt := range map[string]struct{ before, swept []sweptStep }{
		"new directory": {nil, []sweptStep{open, inline, sync}},
		"values":        {[]sweptStep{open}, []sweptStep{open, inSegment, inFile, sync}},
		"after a kill":  {[]sweptStep{open}, []sweptStep{open, inline, restart}},
		"new memtable":  {[]sweptStep{open}, []sweptStep{open, (*sweptRun).fillMemTable, sync}},
		"import":        {[]sweptStep{open, inSegment}, []sweptStep{open, importOf(image.Bytes())}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := memoryDir(t)
			dir := filepath.Join(root, "etcd", "0")
			require.NoError(t, (&sweptRun{dir: dir, note: func(string) {}}).run(tt.before))
			var states []string
			c := powercut.Command{Dir: root, Scratch: scratchFiles, Quick: level.Short()}
			c.Run = func(note func(string)) error {
				r := &sweptRun{dir: dir, note: note}
				err := r.run(tt.swept)
				if states == nil { // the first run is undisturbed
					states = r.states
				}
				return err
			}
			c.Check = func(s powercut.State) {
				durable, _ := strconv.Atoi(s.Note) // 0 without a note
				b, _ := mustOpen(t, dir, smallMemTable)
				defer mustClose(t, b)
				require.Contains(t, states[durable:], must.Get(stateOf(b))(t))
			}
			powercut.Sweep(t, c)
		})
	}
}

// Close would report the failure too, but only after the caller has relied on the step.
func TestEachFailedFsyncIsReported(t *testing.T) {
	var empty bytes.Buffer
	require.NoError(t, mvcc.WriteImage(&empty, (&mvcc.Memory{}).View()))
	for name, step := range map[string]sweptStep{
		"open": func(*sweptRun) error { return nil },
		"import": func(r *sweptRun) error {
			_, err := r.b.Import(bytes.NewReader(empty.Bytes()))
			return err
		},
		"a segment":    putOf(objectSize),
		"a value file": putOf(60_000),
		"obsolete files": func(r *sweptRun) error {
			r.b.version++
			r.b.obsolete.add(r.b.version, []obsoleteFile{{remove: func() error { return nil }, size: 1}})
			return r.b.freeObsolete(0)
		},
		"too many unsynced batches": func(r *sweptRun) error {
			r.b.seq += maxUnsynced
			return r.b.Commit(&mvcc.Batch{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := memoryDir(t)
			powercut.FailSyncs(t, root, func() error {
				r := &sweptRun{dir: filepath.Join(root, "etcd", "0"), note: func(string) {}}
				if err := r.open(); err != nil {
					return err
				}
				defer r.b.Close()
				defer r.b.fail(errors.New("killed")) // so that Close does not fsync
				return step(r)
			})
		})
	}
}

// scratchFiles are the files that Open removes or ignores.
var scratchFiles = []string{
	"*.copy", "*.new", "*.vlog", "DISCARD", "*KEYREGISTRY", "MANIFEST-REWRITE",
}

func stateOf(s mvcc.Storage) (string, error) {
	v := s.View()
	defer v.Close()
	sum := crc32.NewIEEE()
	err := mvcc.WriteImage(sum, v)
	return fmt.Sprintf("%x", sum.Sum32()), err
}

// exitCatcher turns Badger's log.Fatal, as after a failure to create DISCARD, into a panic.
type exitCatcher struct{}

type exit string

func (exitCatcher) Write(b []byte) (int, error) { panic(exit(b)) }

func (r *sweptRun) run(steps []sweptStep) (err error) {
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case exit:
			err = errors.New(string(reason))
		default:
			panic(reason)
		}
	}()
	for i := 0; i < len(steps) && err == nil; i++ {
		err = steps[i](r)
	}
	if r.b != nil {
		err = errors.Join(err, r.b.Close())
	}
	return err
}

func (r *sweptRun) addState(s mvcc.Storage) error {
	state, err := stateOf(s)
	r.states = append(r.states, state)
	return err
}

// reportDurable promises the last state.
func (r *sweptRun) reportDurable() {
	r.note(strconv.Itoa(len(r.states) - 1))
	_ = os.Mkdir(r.dir, 0) // it exists; the call is a point for a power cut
}

func (r *sweptRun) open() (err error) {
	if r.b, r.store, err = openStore(r.dir, smallMemTable); err != nil {
		return err
	}
	stopTasks(r.b) // the sweep would not see their calls
	if err := r.addState(r.b); err != nil {
		return err
	}
	r.reportDurable()
	return nil
}

// restart kills the process, and does the part of Open that makes its writes durable. After that,
// Badger would write a table while the sweep reads the directory.
func (r *sweptRun) restart() error {
	b := r.b
	r.b = nil
	b.fail(errors.New("killed")) // so that Close leaves the files as they are
	if err := b.Close(); err != nil {
		return err
	}
	_, err := prepare(r.dir, b.log)
	if err == nil {
		r.reportDurable()
	}
	return err
}

func (r *sweptRun) sync() error {
	_, err := r.b.Sync()
	if err == nil {
		r.reportDurable()
	}
	return err
}

func putOf(size int) sweptStep {
	return func(r *sweptRun) error {
		z := r.store.Applied() + 1
		put := &pb.PutRequest{Key: fmt.Append(nil, z), Value: bytes.Repeat([]byte{byte(z)}, size)}
		if err := apply(r.store, z, put); err != nil {
			return err
		}
		batch := r.store.TakeBatch()
		if err := r.b.Commit(batch); err != nil {
			return err
		}
		r.store.BatchCommitted(batch)
		return r.addState(r.b)
	}
}

// fillMemTable ends with a write that only the log of a new memtable has.
func (r *sweptRun) fillMemTable() (err error) {
	for isNew := false; !isNew && err == nil; {
		isNew, err = r.b.fill(make([]byte, 40_000))
	}
	if err != nil {
		return err
	}
	err = r.b.await(func() bool { // the sweep must not see a table while it is being written
		logs, _ := badgerfiles.Logs(r.dir)
		return len(logs) == 1
	})
	if err != nil {
		return err
	}
	return putOf(1)(r)
}

func importOf(image []byte) sweptStep {
	return func(r *sweptRun) error {
		if err := r.addState(&mvcc.Memory{}); err != nil { // an interrupted import leaves nothing
			return err
		}
		if _, err := r.b.Import(bytes.NewReader(image)); err != nil {
			return err
		}
		err := r.addState(r.b)
		r.reportDurable()
		return err
	}
}
