package mvcc

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
)

// An image starts with the line below. Records in the order of their keys follow: the lengths of
// key and value as uvarints, then their bytes. Two zero bytes in place of lengths end the records.
// The last four bytes are the CRC-32 (Castagnoli, big endian) of everything before them.
const imageHead = "zebu etcd image 1\n"

// maxImageKey limits the keys in an image. The longest ones contain the name of a user or a role.
// Values have no limit, because a role grows with each grant.
const maxImageKey = 64 << 10

// imageBatch is the size of a batch in ReadImage, in bytes.
const imageBatch = 1 << 20

// WriteImage writes all records of a view: exactly the state at the zxid in [ReadMeta].
func WriteImage(w io.Writer, view View) error {
	sum := crc32.New(castagnoli)
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), 64<<10)
	if _, err := out.WriteString(imageHead); err != nil {
		return fmt.Errorf("write etcd image: %w", err)
	}
	meta, err := ReadMeta(view)
	if err != nil {
		return fmt.Errorf("write etcd image: %w", err)
	}
	var head []byte
	gaps := newGapChecker(meta.Scheduled)
	err = view.ScanAll(func(key, value []byte) error {
		if r, _, ok := parseChangeKey(key); ok && r.Main > meta.Revision {
			return nil // its batch is being committed in parts
		} else if ok {
			if err := gaps.add(r); err != nil {
				return err
			}
		}
		head = binary.AppendUvarint(head[:0], uint64(len(key)))
		head = binary.AppendUvarint(head, uint64(len(value)))
		for _, b := range [][]byte{head, key, value} {
			if _, err := out.Write(b); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("write etcd image: %w", err)
	}
	if err := gaps.end(meta.Revision); err != nil {
		return fmt.Errorf("write etcd image: %w", err)
	}
	if _, err := out.Write([]byte{0, 0}); err != nil {
		return fmt.Errorf("write etcd image: %w", err)
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write etcd image: %w", err)
	}
	if _, err := w.Write(binary.BigEndian.AppendUint32(nil, sum.Sum32())); err != nil {
		return fmt.Errorf("write etcd image: %w", err)
	}
	return nil
}

// ReadImage reads an image and passes its records to commit in batches. The storage must be empty.
// The meta record comes last, when the whole image has been checked. Without it, a partially filled
// storage counts as empty. Errors wrap ErrDamaged if the bytes are not an image.
func ReadImage(r io.Reader, commit func(*Batch) error) (Meta, error) {
	in := &imageReader{in: bufio.NewReaderSize(r, 64<<10), sum: crc32.New(castagnoli)}
	meta, err := in.read(commit)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: the image is incomplete", ErrDamaged)
	}
	if err != nil {
		return Meta{}, fmt.Errorf("read etcd image: %w", err)
	}
	return meta, nil
}

type imageReader struct {
	in     *bufio.Reader
	sum    hash.Hash32
	failed error // error of ReadByte
}

func (in *imageReader) read(commit func(*Batch) error) (Meta, error) {
	head, err := in.bytes(uint64(len(imageHead)))
	if err != nil {
		return Meta{}, err
	}
	if string(head) != imageHead {
		return Meta{}, fmt.Errorf("%w: it begins with %q", ErrDamaged, head)
	}
	var last []byte
	var meta *Op
	filler := NewImporter(commit)
	for {
		key, value, err := in.record()
		if err != nil {
			return Meta{}, err
		}
		if key == nil {
			break
		}
		if string(key) <= string(last) || meta != nil {
			return Meta{}, fmt.Errorf("%w: key %x follows %x", ErrDamaged, key, last)
		}
		last = key
		if string(key) == string(metaKey) {
			meta = &Op{Key: key, Value: value}
			continue
		}
		if err := filler.add(Op{Key: key, Value: value}); err != nil {
			return Meta{}, err
		}
	}
	want := in.sum.Sum32()
	tail, err := in.bytes(4)
	if err != nil {
		return Meta{}, err
	}
	if got := binary.BigEndian.Uint32(tail); got != want {
		return Meta{}, fmt.Errorf("%w: checksum %x instead of %x", ErrDamaged, got, want)
	}
	at := Meta{Revision: 1, Scheduled: -1, Finished: -1}
	if meta != nil {
		if at, err = decodeMeta(meta.Value); err != nil {
			return Meta{}, err
		}
	}
	return at, filler.Finish(at)
}

// record reads one record. At the end of the image, key is nil.
func (in *imageReader) record() (key, value []byte, err error) {
	var lengths [2]uint64
	for i := range lengths {
		lengths[i], err = binary.ReadUvarint(in)
		switch {
		case in.failed != nil:
			return nil, nil, in.failed
		case err != nil:
			return nil, nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
	}
	switch {
	case lengths == [2]uint64{}:
		return nil, nil, nil
	case lengths[0] == 0 || lengths[0] > maxImageKey:
		return nil, nil, fmt.Errorf("%w: record with a key of %d and a value of %d bytes",
			ErrDamaged, lengths[0], lengths[1])
	}
	if key, err = in.bytes(lengths[0]); err != nil {
		return nil, nil, err
	}
	value, err = in.bytes(lengths[1])
	return key, value, err
}

// ReadByte implements [io.ByteReader] for binary.ReadUvarint.
func (in *imageReader) ReadByte() (byte, error) {
	b, err := in.in.ReadByte()
	if err != nil {
		in.failed = err
		return 0, err
	}
	in.sum.Write([]byte{b}) // cannot fail
	return b, nil
}

// bytes reads n bytes. It allocates memory as they arrive, because n may be wrong.
func (in *imageReader) bytes(n uint64) ([]byte, error) {
	b := make([]byte, 0, min(n, 64<<10))
	for uint64(len(b)) < n {
		had := len(b)
		b = append(b, make([]byte, min(n-uint64(had), 64<<10))...)
		if _, err := io.ReadFull(in.in, b[had:]); err != nil {
			return nil, err
		}
	}
	in.sum.Write(b) // cannot fail
	return b, nil
}
