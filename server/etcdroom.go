package server

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"zebu/backend"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// When the disk with the etcd key space is nearly full, this server first refuses requests of its
// clients that add to the key space, as etcd does above its quota. It must still store what the
// other servers propose. If the disk has no room for that either, the changes wait in memory. They
// are also in the transaction log. ZooKeeper clients are served meanwhile.

const (
	// maxWaitingForRoom is how many bytes of changes may wait in memory. Above that the server
	// stops.
	maxWaitingForRoom = maxBacklog / 2
	// roomInterval is the interval at which the server then checks the free space.
	roomInterval = 250 * time.Millisecond
)

// checkRoom checks after each batch whether the disk has room for more requests.
func (c *committer) checkRoom(p *keySpace) {
	var noRoom *backend.RoomError
	if err := p.backend.CheckRoom(backend.SpareRoom); errors.As(err, &noRoom) {
		if c.roomWanted.Swap(noRoom.Needed) == 0 {
			c.log.Warn("the disk is nearly full: refusing requests that add etcd keys",
				zap.Error(err))
		}
		return
	}
	c.noteRoom()
}

// noteRoom records that the disk has room for more requests.
func (c *committer) noteRoom() {
	if c.roomWanted.Swap(0) != 0 {
		c.log.Info("the disk has enough free space again: accepting requests that add etcd keys")
	}
}

// requireRoom returns etcd's error for an exceeded quota if a request would add to the key space
// and the disk has no room for it.
func (c *committer) requireRoom(request mvcc.Message) error {
	wanted := c.roomWanted.Load()
	if wanted == 0 || !mvcc.Adds(request) {
		return nil
	}
	if free := vfs.FreeBytes(c.dir); free >= 0 && free < wanted {
		return mvcc.ErrNoSpace
	}
	c.noteRoom()
	return nil
}

// retryWithRoom handles an error of commit. If the disk had no room for the batch, it tries again
// until there is some. It returns errStopping if the server stops before that. It returns other
// errors at once.
func (c *committer) retryWithRoom(j etcdJob, err error) error {
	var noRoom *backend.RoomError
	if !errors.As(err, &noRoom) {
		return err
	}
	c.log.Error("the disk is full: changes to etcd keys wait in memory for free space",
		zap.Error(err))
	c.checkRoom(j.space)
	tick := time.NewTicker(roomInterval)
	defer tick.Stop()
	for errors.As(err, &noRoom) {
		if n := c.queue.backlog.Load(); n > maxWaitingForRoom {
			return fmt.Errorf("%w; %d MiB of changes are waiting for free space", err, n>>20)
		}
		c.queue.failSyncs(err)
		select {
		case <-tick.C:
		case <-c.stopped:
			c.writeFailed.Store(true)
			return errStopping
		}
		err = c.commit(j)
	}
	return err
}
