package etcdmember

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
)

// reportFile is how a waiting member tells 'zebu fence-etcd' the result of its replay.
const reportFile = "cutover.json"

// report is the result of the last checkpoint, or the reason why the replay has ended.
type report struct {
	Checkpoint   uint64         `json:"checkpoint,string"`
	Incomparable bool           `json:"incomparable,omitempty"`
	Error        string         `json:"error,omitempty"`
	Flags        *etcddir.Flags `json:"flags,omitempty"`
}

// replay applies etcd's log to an open import, and compares it with the checkpoints in that log.
type replay struct {
	data *datadir.Import
	tail *etcddir.Tail
	log  *zap.Logger

	isWaiting bool // a server runs beside etcd, so a mistake can still be fixed without an outage

	verified   int64              // checkpoints have covered the history up to this revision
	checkpoint etcddir.Checkpoint // the last one
	last       report
}

func openReplay(
	data *datadir.Import, live *etcddir.Dir, users *etcdauth.Keeper, log *zap.Logger,
) (*replay, error) {
	if err := data.Open(users, log); err != nil {
		return nil, err
	}
	tail := live.Tail(data.Index(), data.Keys.Store.Alarms(pb.AlarmType_CORRUPT))
	tail.FenceID = data.FenceID()
	return &replay{data: data, tail: tail, log: log}, nil
}

// step applies the entries that etcd has committed since the last call.
func (r *replay) step() error {
	if err := r.tail.Read(); err != nil {
		return err
	}
	return r.apply(r.tail.Take())
}

func (r *replay) apply(entries []mvcc.Record) error {
	final, hasFinal := r.tail.FencedCheckpoint()
	defer etcddir.Poll(r.tail.Read)() // a comparison can hash all data
	next := 0
	for i, w := range entries {
		c, ok := etcddir.CheckpointOf(w)
		if !ok {
			continue
		}
		entries[i] = mvcc.Record{}
		if c.Fenced { // that fence has been lifted
			continue
		}
		if err := r.data.Apply(entries[next:i]); err != nil {
			return err
		}
		if err := r.check(c); err != nil {
			return err
		}
		next = i
	}
	if err := r.data.Apply(entries[next:]); err != nil {
		return err
	}
	if hasFinal && final.ID != r.last.Checkpoint {
		return r.check(final)
	}
	return nil
}

func (r *replay) check(c etcddir.Checkpoint) error {
	if r.isWaiting && c.Import != r.data.ID() {
		return errors.New("'zebu fence-etcd' has run on a member with another snapshot, and the " +
			"two would reject each other")
	}
	err := c.Compare(r.data.Keys.Store)
	isIncomparable := errors.Is(err, etcddir.ErrIncomparable)
	if err != nil && !isIncomparable {
		return err
	}
	if err == nil && c.Since <= r.verified {
		r.verified = c.Revision
		r.log.Info("the import matches etcd's data", zap.Int64("revision", c.Revision))
	}
	r.checkpoint, r.last.Checkpoint, r.last.Incomparable = c, c.ID, isIncomparable
	return nil
}

func (r report) write(dataDir string) error {
	text, _ := json.Marshal(r) // it cannot fail
	return vfs.ReplaceFile(vfs.OS, filepath.Join(filenames.MemberDir(dataDir), reportFile), text)
}

// Verifier gets the result of a member's replay for 'zebu fence-etcd'. If no server is waiting for
// the cutover, it replays the log itself, and the server continues from there.
type Verifier struct {
	DataDir, WALDir string
	Import          *datadir.Import

	mu      sync.Mutex
	own     *replay
	failure error // of own, which cannot continue after it
}

// ErrNoReplay means that no server replays the log, and that the import belongs to another user.
var ErrNoReplay = errors.New("no 'zebu etcd' is waiting on this member, and the import belongs " +
	"to another user")

// Await waits until the replay has reached a checkpoint. It returns the errors of
// [etcddir.State.Compare], or [ErrNoReplay].
func (v *Verifier) Await(ctx context.Context, checkpoint uint64, limit time.Duration) error {
	for deadline := time.Now().Add(limit); ; {
		r, err := v.poll()
		switch {
		case err != nil:
			return err
		case r.Checkpoint == checkpoint && r.Incomparable:
			return etcddir.ErrIncomparable
		case r.Checkpoint == checkpoint:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("the import in %s was not verified within %v: see the log of "+
				"'zebu etcd', or raise --timeout", filenames.MemberDir(v.DataDir), limit)
		case !sleep.For(ctx, followInterval/2):
			return ctx.Err()
		}
	}
}

// Step advances the replay, unless a server runs it. It may run concurrently with Flags and Await.
func (v *Verifier) Step() error {
	_, err := v.poll()
	return err
}

// Flags returns those of the server that is waiting for the cutover, or nil.
func (v *Verifier) Flags() *etcddir.Flags {
	r, _ := v.poll() // Await reports an error
	return r.Flags
}

func (v *Verifier) poll() (r report, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.own == nil {
		dir := filenames.MemberDir(v.DataDir)
		isWaiting := inuse.CheckLocks(dir) != nil
		text, _ := os.ReadFile(filepath.Join(dir, reportFile)) // there may be none yet
		if json.Unmarshal(text, &r) == nil && r.Error != "" {
			return r, fmt.Errorf("'zebu etcd' has exited on this member: %s", r.Error)
		}
		if isWaiting {
			return r, nil
		}
		if !datadir.IsOwn(dir) { // the server could not open the new files
			return report{}, ErrNoReplay
		}
		users, err := etcdauth.New(etcdauth.Options{})
		if err == nil {
			v.own, err = openReplay(v.Import, etcddir.At(v.DataDir, v.WALDir), users, zap.NewNop())
		}
		if err != nil {
			return report{}, err
		}
	}
	if v.failure == nil {
		v.failure = v.own.step()
	}
	if err := v.failure; err != nil {
		return report{}, fmt.Errorf("%w. %s", err,
			reimportAdvice(filenames.MemberDir(v.DataDir), err))
	}
	return v.own.last, nil
}

// Close releases the import.
func (v *Verifier) Close() error {
	if v.own == nil {
		return nil
	}
	return errors.Join(v.Import.Sync(), v.Import.Close())
}

// reimportAdvice says how to repeat a cutover whose import is unusable.
func reimportAdvice(dir string, err error) string {
	advice := "To begin again, delete " + dir + " on all members, and import a new snapshot"
	if errors.Is(err, etcddir.ErrDiffers) {
		advice += ". If the snapshot was of this cluster, use 'zebu fence-etcd FILE', which " +
			"replays nothing: see docs/replace-etcd.md#with-a-fenced-snapshot"
	}
	return advice
}
