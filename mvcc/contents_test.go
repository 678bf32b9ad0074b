package mvcc

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestContents reads the contents of a state and fills another storage with them.
func TestContents(t *testing.T) {
	image, s := sampleImage(t)
	from, to := &Memory{}, &Memory{}
	_, err := ReadImage(bytes.NewReader(image), func(b *Batch) error { from.Commit(b); return nil })
	require.NoError(t, err)
	// What is left over from an interrupted batch does not belong to the state.
	cut := Revision{Main: s.Revision() + 1}
	from.Commit(&Batch{Ops: []Op{{Key: appendChangeKey(nil, cut, false)}, {Key: authKey("u"), Value: []byte("v")}}})
	filler := NewImporter(func(b *Batch) error { to.Commit(b); return nil })
	meta, err := ReadContents(from.View(), filler)
	require.NoError(t, err)
	require.Equal(t, s.meta, meta)
	if found, _ := to.View().Get(MetaKey(), func([]byte) error { return nil }); found {
		t.Error("the meta record exists before Finish")
	}
	require.NoError(t, filler.Finish(meta))
	var got bytes.Buffer
	require.NoError(t, WriteImage(&got, to.View()))
	from.Commit(&Batch{Ops: []Op{{Key: appendChangeKey(nil, cut, false), Delete: true}}})
	var want bytes.Buffer
	if err := WriteImage(&want, from.View()); err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
		t.Error("the copy differs", err)
	}
}

func TestContentsCorrupt(t *testing.T) {
	for _, key := range []string{"k1", "l1", "a1", "z"} {
		m := &Memory{}
		m.Commit(&Batch{Ops: []Op{{Key: []byte(key)}}})
		_, err := ReadContents(m.View(), NewImporter(func(*Batch) error { return nil }))
		assert.ErrorIs(t, err, ErrDamaged, key)
	}
	f := NewImporter(func(*Batch) error { return nil })
	assert.ErrorIs(t, f.Change([]byte("short"), nil), ErrDamaged)
	assert.ErrorIs(t, f.Finish(Meta{}), ErrDamaged)
}

// TestFillerInBatches checks that batches stay small, and that errors are returned.
func TestFillerInBatches(t *testing.T) {
	batches, failed := 0, fmt.Errorf("no space")
	f := NewImporter(func(b *Batch) error {
		batches++
		if batches == 3 {
			return failed
		}
		return nil
	})
	value := make([]byte, 600<<10)
	var err error
	for i := range int64(6) {
		if err = f.Change(appendChangeKey(nil, Revision{Main: 2 + i}, false)[1:], value); err != nil {
			break
		}
	}
	assert.ErrorIs(t, err, failed)
	assert.Equal(t, 3, batches)
}
