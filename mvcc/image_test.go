package mvcc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
)

func sampleImage(t testing.TB) ([]byte, *Store) {
	t.Helper()
	mem := &Memory{}
	s, err := Open(mem, Options{})
	require.NoError(t, err)
	z := proto.Zxid(0)
	for _, m := range append(requests[:3:3], requests[4], requests[7], &pb.PutRequest{Key: []byte("a"), Lease: -3}) {
		b, err := NewRecord(m).Encode()
		require.NoError(t, err)
		z++
		_, err = s.Apply(z, b)
		require.NoError(t, err)
	}
	mem.Commit(s.TakeBatch())
	var image bytes.Buffer
	require.NoError(t, WriteImage(&image, mem.View()))
	return image.Bytes(), s
}

func TestImage(t *testing.T) {
	image, s := sampleImage(t)
	mem := &Memory{}
	commit := func(b *Batch) error { mem.Commit(b); return nil }
	meta, err := ReadImage(bytes.NewReader(image), commit)
	require.NoError(t, err)
	require.Equal(t, s.meta, meta)
	got, err := Open(mem, Options{})
	require.NoError(t, err)
	h1, _ := s.HashKV(0)
	h2, err := got.HashKV(0)
	assert.NoError(t, err)
	assert.Equal(t, h1, h2)
	assert.Equal(t, fmt.Sprint(s.Leases(), s.LeaseKeys(-3), s.Alarms(0)),
		fmt.Sprint(got.Leases(), got.LeaseKeys(-3), got.Alarms(0)))
	for i := range image {
		damaged := bytes.Clone(image)
		damaged[i] ^= 0x40
		_, err := ReadImage(bytes.NewReader(damaged), func(*Batch) error { return nil })
		assert.ErrorIs(t, err, ErrDamaged, "byte %d changed", i)
		mem := &Memory{}
		_, err = ReadImage(bytes.NewReader(image[:i]), func(b *Batch) error { mem.Commit(b); return nil })
		assert.ErrorIs(t, err, ErrDamaged, "cut at %d", i)
		if found, _ := mem.View().Get(MetaKey(), func([]byte) error { return nil }); found {
			t.Errorf("cut at %d: the meta record was written", i)
		}
	}
	_, err = ReadImage(bytes.NewReader(image), func(*Batch) error { return errDisk })
	assert.ErrorIs(t, err, errDisk)
}

func TestEmptyImage(t *testing.T) {
	var image bytes.Buffer
	require.NoError(t, WriteImage(&image, (&Memory{}).View()))
	mem := &Memory{}
	_, err := ReadImage(&image, func(b *Batch) error { mem.Commit(b); return nil })
	require.NoError(t, err)
	s, err := Open(mem, Options{})
	require.NoError(t, err)
	require.EqualValues(t, 1, s.Revision())
}

// FuzzOpen reads images and opens their contents.
func FuzzOpen(f *testing.F) {
	image, _ := sampleImage(f)
	f.Add(image[len(imageHead) : len(image)-6])
	f.Fuzz(func(t *testing.T, records []byte) {
		mem := &Memory{}
		_, err := ReadImage(bytes.NewReader(withChecksum(records)), func(b *Batch) error { mem.Commit(b); return nil })
		if err == nil {
			_, err = Open(mem, Options{})
		}
		if err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatalf("got %v, want nil or ErrDamaged", err)
		}
	})
}

// withChecksum returns an image with the given records and a valid checksum, so that fuzzing tests
// more than that.
func withChecksum(records []byte) []byte {
	b := append([]byte(imageHead), records...)
	b = append(b, 0, 0)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// Write lets a faultyStorage be the destination of an image.
func (s *faultyStorage) Write(b []byte) (int, error) { return len(b), s.step() }

func TestImageIsNeverCopiedInPart(t *testing.T) {
	s := storeWithValues(t, Options{}, 3, imageBatch/2)
	var image bytes.Buffer
	require.NoError(t, WriteImage(&image, s.mem.View()))
	for name, transfer := range map[string]func(*faultyStorage) error{
		"write": func(f *faultyStorage) error { return WriteImage(f, s.mem.View()) },
		"read": func(f *faultyStorage) error {
			commit := func(*Batch) error { return f.step() }
			return errorOf(ReadImage(bytes.NewReader(image.Bytes()), commit))
		},
	} {
		for step := 1; ; step++ {
			f := &faultyStorage{left: step}
			err := transfer(f)
			if f.left > 0 {
				require.NoError(t, err, name)
				break
			}
			require.ErrorIs(t, err, errDisk, "%s, step %d", name, step)
		}
	}
}

// A storage may commit the changes of a batch before its meta record.
func TestImageOmitsABatchThatIsCommittedInPart(t *testing.T) {
	s := storeWithValues(t, Options{}, 3, 1)
	var want, got bytes.Buffer
	require.NoError(t, WriteImage(&want, s.mem.View()))
	s.do(put("later", "", 0), nil)
	s.mem.Commit(&Batch{Ops: s.TakeBatch().Ops[:1]})
	require.NoError(t, WriteImage(&got, s.mem.View()))
	assert.Equal(t, want.Bytes(), got.Bytes())
}

func TestMalformedImageWithValidChecksumIsRefused(t *testing.T) {
	meta := "\x01\x20z" + string(Meta{Revision: 1}.encode())
	newer := bytes.Replace(withChecksum(nil)[:len(imageHead)+2], []byte("1"), []byte("2"), 1)
	for name, image := range map[string][]byte{
		"repeated key":   withChecksum([]byte("\x01\x00u\x01\x00u")),
		"key after meta": withChecksum([]byte(meta + "\x02\x00zz")),
		"short meta":     withChecksum([]byte("\x01\x01z1")),
		"newer format":   binary.BigEndian.AppendUint32(newer, crc32.Checksum(newer, castagnoli)),
	} {
		_, err := ReadImage(bytes.NewReader(image), func(*Batch) error { return nil })
		assert.ErrorIs(t, err, ErrDamaged, name)
	}
}
