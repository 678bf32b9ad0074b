package dump

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
)

// imageWithOwner has one more node.
type imageWithOwner struct {
	storage.Image
	owner proto.SessionID
}

func (i imageWithOwner) Nodes(yield func(string, []byte, int64, *proto.StatPersisted) bool) {
	i.Image.Nodes(yield)
	yield("/a", nil, -1, &proto.StatPersisted{EphemeralOwner: i.owner})
}

func TestCheckFor34ReadsOwnersInSnapshot(t *testing.T) {
	for owner, isRefused := range map[proto.SessionID]bool{
		0:                            false,
		proto.ContainerOwner:         true,
		proto.TTLOwnerPrefix | 5000:  true,
		proto.TTLOwnerPrefix | 1<<50: false, // a session of server 255
	} {
		var b bytes.Buffer
		image := imageWithOwner{replica.New(replica.Options{}).Image(), owner}
		require.NoError(t, storage.WriteSnapshotStream(&b, image, storage.SnapshotTails{}))
		file := filepath.Join(t.TempDir(), "snapshot.0")
		require.NoError(t, os.WriteFile(file, b.Bytes(), 0o600))
		err := CheckFor34([]string{file}, nil)
		assert.Equal(t, isRefused, err != nil, "owner %v: %v", owner, err)
	}
}
