package links

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/test/harness/must"
	"zebu/zab"
)

// Only the error of a stream closes the link. Otherwise the learner gets the packets that follow,
// and takes the history with a gap for complete.
func TestIncompleteStreamFails(t *testing.T) {
	options := storage.DefaultOptions(t.TempDir())
	options.NoSync, options.PreallocBytes = true, 0
	store := must.Get(storage.Open(options))(t)
	defer store.Close()
	r := replica.New(replica.Options{})
	must.Get(store.Restore(r.Loader(), nil))(t)
	var batch storage.Batch
	batch.Add(1, (&proto.TxnHeader{Zxid: 1, Type: proto.OpCloseSession}).Append(nil))
	require.NoError(t, store.Log().Append(&batch))

	_, closed := io.Pipe()
	require.NoError(t, closed.Close())
	for name, stream := range map[string]io.WriterTo{
		"packets":  packetStream{{Type: proto.PacketCommit}},
		"log":      logStream{store, zab.Message{LogThrough: 1}},
		"snapshot": snapshot{image: r.Image()},
	} {
		assert.Positive(t, must.Get(stream.WriteTo(io.Discard))(t), name)
		_, err := stream.WriteTo(closed)
		assert.ErrorIs(t, err, io.ErrClosedPipe, name)
	}

	stopped := make(chan struct{})
	close(stopped)
	for name, stream := range map[string]io.WriterTo{
		"the log lacks a transaction":       logStream{store, zab.Message{LogThrough: 2}},
		"the leader's record is not stored": gate{open: make(chan struct{}), stopped: stopped},
	} {
		_, err := stream.WriteTo(io.Discard)
		assert.Error(t, err, name)
	}
}

// An older snapshot lacks transactions that the SNAP packet claims.
func TestLearnerGetsItsNewestSnapshot(t *testing.T) {
	all := []snapshot{{to: 1}, {to: 1, image: new(replica.Image)}, {to: 2}}
	assert.Same(t, all[1].image, newestSnapshot(all, 1).image)
}
