package badgerfiles

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"zebu/mvcc"
)

// checkTable verifies the checksums of a whole table, and returns the highest version in it. Badger
// itself ignores a table whose index is damaged, and takes a damaged block for the end of its
// table.
//
// A table consists of blocks, its index, the length of the index (4), a Checksum of the index, and
// the length of that (4). A block ends with a Checksum of what is before it, and the length of that
// (4).
func checkTable(table []byte) (version uint64, err error) {
	rest, sum, ok := cutSized(table)
	if ok {
		rest, table, ok = cutSized(rest)
	}
	if !ok || len(table) < 8 || !sumOf(table, sum) {
		return 0, fmt.Errorf("%w: its index", mvcc.ErrDamaged)
	}
	index := fb.GetRootAsTableIndex(table, 0)
	var block fb.BlockOffset
	for i := range index.OffsetsLength() {
		if !index.Offsets(&block, i) {
			return 0, fmt.Errorf("%w: its index", mvcc.ErrDamaged)
		}
		from, n := uint64(block.Offset()), uint64(block.Len())
		if from+n > uint64(len(rest)) {
			return 0, fmt.Errorf("%w: block %d", mvcc.ErrDamaged, i)
		}
		if data, sum, ok := cutSized(rest[from : from+n]); !ok || !sumOf(data, sum) {
			return 0, fmt.Errorf("%w: block %d", mvcc.ErrDamaged, i)
		}
	}
	return index.MaxVersion(), nil
}

// cutSized splits off the last field of b. The length (4) of the field follows it.
func cutSized(b []byte) (before, last []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	b, n := b[:len(b)-4], int64(binary.BigEndian.Uint32(b[len(b)-4:]))
	if n > int64(len(b)) {
		return nil, nil, false
	}
	return b[:int64(len(b))-n], b[int64(len(b))-n:], true
}

// sumOf reports whether sum is the encoded checksum of b. It accepts only the encoding that Badger
// writes. Badger can read others too, and damaged bytes could look like one of them.
func sumOf(b, sum []byte) bool {
	crc := crc32.Checksum(b, castagnoli)
	want, err := proto.Marshal(&pb.Checksum{Algo: pb.Checksum_CRC32C, Sum: uint64(crc)})
	return err == nil && bytes.Equal(want, sum)
}

// checkTables checks all tables, and returns the highest version in them.
func checkTables(dir string, tables TableSet) (version uint64, err error) {
	var buf bytes.Buffer
	for id := range tables {
		f, err := os.Open(TablePath(dir, id))
		if errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%w: %w", mvcc.ErrDamaged, err)
		}
		if err != nil {
			return 0, err
		}
		buf.Reset()
		_, err = buf.ReadFrom(f)
		if err = errors.Join(err, f.Close()); err != nil {
			return 0, err
		}
		v, err := checkTable(buf.Bytes())
		if err != nil {
			return 0, fmt.Errorf("table %s: %w", f.Name(), err)
		}
		version = max(version, v)
	}
	return version, nil
}
