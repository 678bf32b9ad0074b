package keyspace

import (
	"errors"
	"fmt"
	"math"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/storage/backend"
	"zebu/storage/replicastore"
)

// When the disk with the etcd key space is nearly full, requests that add to the key space are
// refused, as etcd does above its quota. A member leaves that decision to its leader if it can; see
// [replica.SpaceState]. It must still store what the other servers propose. If the disk has no
// space for that either, the changes wait in memory. They are also in the transaction log.
// ZooKeeper clients are served meanwhile. The server stops at half the limit of the backlog.

// spaceInterval is the interval at which the server then checks the free space.
const spaceInterval = 250 * time.Millisecond

// checkSpace checks after each batch whether the disk has space for more requests.
func (c *committer) checkSpace(p *replicastore.OpenKeys) {
	var noSpace *backend.SpaceError
	if err := backendOf(p).CheckSpace(backend.SpareSpace); errors.As(err, &noSpace) {
		before := c.spaceWanted.Swap(noSpace.Needed)
		if before == 0 {
			c.env.Log.Warn("the disk is nearly full: refusing requests that add etcd keys, "+
				"unless a quorum of other servers has space", zap.Error(err))
			env.Signal(c.low)
		}
		return
	}
	c.noteSpace()
}

// noteSpace records that the disk has space for more requests.
func (c *committer) noteSpace() {
	before := c.spaceWanted.Swap(0)
	if before != 0 {
		c.env.Log.Info("the disk has enough free space again: " +
			"accepting requests that add etcd keys")
	}
}

// stillLow checks whether a server that was low on space still is.
func (c *committer) stillLow() bool {
	wanted := c.spaceWanted.Load()
	if wanted == 0 {
		return false
	}
	if free := vfs.FreeBytes(c.dir); free >= 0 && free < wanted {
		return true
	}
	c.noteSpace()
	return false
}

// watchSpace notices when a nearly full disk has space again. There may be no batch until then,
// because all servers refuse requests.
func (c *committer) watchSpace() {
	var check <-chan time.Time
	for {
		select {
		case <-c.low:
		case <-check:
		case <-c.env.Stopped():
			return
		}
		check = nil
		if c.stillLow() {
			check = time.After(spaceInterval)
		}
	}
}

// LowOnSpace reports whether the disk is nearly full. It does not wait for the disk.
func (s *Service) LowOnSpace() bool { return s.committer.spaceWanted.Load() != 0 }

// SetEnsembleSpace passes in what the member knows about the space of the ensemble.
func (s *Service) SetEnsembleSpace(state replica.SpaceState) {
	if s.space.Load() != int32(state) {
		s.space.Store(int32(state))
	}
}

// requireSpace returns etcd's error for an exceeded quota if a request would add to the key space
// and there is no space for it. If only this server has none, and the request would have to wait
// for its disk, it sends the client elsewhere.
func (s *Service) requireSpace(request mvcc.Message) error {
	if s.RefusesPuts() && mvcc.GrowsDatabase(request) {
		return mvcc.ErrNoSpace
	}
	othersHaveSpace := replica.SpaceState(s.space.Load()) == replica.SpaceEnough
	if othersHaveSpace && s.LowOnSpace() && s.HoldsUpClients() {
		return ErrTryElsewhere
	}
	return nil
}

// RefusesPuts reports whether requests that add to the key space fail for lack of disk space.
func (s *Service) RefusesPuts() bool {
	state := replica.SpaceState(s.space.Load())
	if state == replica.SpaceUnknown {
		return s.committer.stillLow()
	}
	return state == replica.SpaceExhausted
}

// retryWithSpace handles an error of commit. If the disk had no space for the batch, it tries again
// until there is some. It returns env.ErrStopping if the server stops before that. It returns other
// errors at once.
func (c *committer) retryWithSpace(j commitJob, err error) error {
	var noSpace *backend.SpaceError
	if !errors.As(err, &noSpace) {
		return err
	}
	c.env.Log.Error("the disk is full: changes to etcd keys wait in memory for free space",
		zap.Error(err))
	c.env.DataDisk.NoteFailure(err, noSpace.Needed)
	tick := time.NewTicker(spaceInterval)
	defer tick.Stop()
	for errors.As(err, &noSpace) {
		// Under a quota, the free space looks ample. So the server is low on space until the batch
		// has been written, whatever the disk shows.
		c.spaceWanted.Store(math.MaxInt64)
		env.Signal(c.low)
		if n := c.queue.backlog.Load(); n > c.queue.limit/2 {
			return fmt.Errorf("%w; %d MiB of changes are waiting for free space", err, n>>20)
		}
		c.queue.failSyncs(err)
		select {
		case <-tick.C:
		case <-c.env.Stopped():
			c.writeFailed.Store(true)
			return env.ErrStopping
		}
		err = c.commit(j)
	}
	return err
}
