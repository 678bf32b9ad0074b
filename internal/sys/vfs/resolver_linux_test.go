package vfs

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"
)

func TestRightsOfTheOwnerOfALink(t *testing.T) {
	link := foreignLink{uid: 54321, gid: 54321}
	for file, want := range map[unix.Stat_t]bool{
		{Uid: 54321}:              true, // an owner can change the mode
		{Mode: 0o002}:             true,
		{Mode: 0o020, Gid: 54321}: true,
		{Mode: 0o020}:             false,
		{Mode: 0o755, Gid: 54321}: false,
	} {
		assert.Equal(t, want, link.permits(&file, unix.S_IWOTH), "%+v", file)
	}
}
