package vfs

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWorkDuringASyncCanMissIt(t *testing.T) {
	disk := NewCrashing(nil)
	var f File
	f, err := DuringSyncs(disk, func(string) {
		_, err := f.Write([]byte("x"))
		assert.NoError(t, err)
	}).Create("/f")
	require.NoError(t, err)
	require.NoError(t, errors.Join(f.Sync(), f.Close()))
	durable, written := string(disk.Durable("/f")), string(disk.Contents("/f"))
	if written != "xx" || durable != "x" {
		t.Errorf("got %q, of which %q is durable, want xx and x", written, durable)
	}
}
