package vfs

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"
)

func TestAvailableBytesAreCountedLikeDf(t *testing.T) {
	virtiofs := unix.Statfs_t{Bavail: 10240, Bsize: 1 << 20, Frsize: 4096}
	assert.EqualValues(t, 40<<20, availableBytes(&virtiofs))
	withoutFrsize := unix.Statfs_t{Bavail: 10240, Bsize: 4096}
	assert.EqualValues(t, 40<<20, availableBytes(&withoutFrsize))
}

func TestNoCapacityIsNotFull(t *testing.T) {
	assert.EqualValues(t, -1, availableBytes(&unix.Statfs_t{Bsize: 4096}), "ramfs")
	assert.Zero(t, availableBytes(&unix.Statfs_t{Blocks: 100, Bsize: 4096}), "a full disk")
}
