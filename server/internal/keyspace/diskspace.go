package keyspace

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"zebu/backend"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/server/internal/env"
)

// When the disk with the etcd key space is nearly full, this server first refuses requests of its
// clients that add to the key space, as etcd does above its quota. It must still store what the
// other servers propose. If the disk has no space for that either, the changes wait in memory. They
// are also in the transaction log. ZooKeeper clients are served meanwhile.

const (
	// maxWaitingForSpace is how many bytes of changes may wait in memory. Above that the server
	// stops.
	maxWaitingForSpace = maxBacklog / 2
	// spaceInterval is the interval at which the server then checks the free space.
	spaceInterval = 250 * time.Millisecond
)

// checkSpace checks after each batch whether the disk has space for more requests.
func (c *committer) checkSpace(p *KeySpace) {
	var noSpace *backend.SpaceError
	if err := p.backend.CheckSpace(backend.SpareSpace); errors.As(err, &noSpace) {
		before := c.spaceWanted.Swap(noSpace.Needed)
		if before == 0 {
			c.env.Log.Warn("the disk is nearly full: refusing requests that add etcd keys",
				zap.Error(err))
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

// requireSpace returns etcd's error for an exceeded quota if a request would add to the key space
// and the disk has no space for it.
func (c *committer) requireSpace(request mvcc.Message) error {
	wanted := c.spaceWanted.Load()
	if wanted == 0 || !mvcc.Adds(request) {
		return nil
	}
	if free := vfs.FreeBytes(c.dir); free >= 0 && free < wanted {
		return mvcc.ErrNoSpace
	}
	c.noteSpace()
	return nil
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
	c.checkSpace(j.keys)
	tick := time.NewTicker(spaceInterval)
	defer tick.Stop()
	for errors.As(err, &noSpace) {
		if n := c.queue.backlog.Load(); n > maxWaitingForSpace {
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
