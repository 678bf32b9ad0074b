package badgerfiles

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// Badger's list of tables, the file MANIFEST, starts with manifestMagic, which ends with the
// version of the format. Records follow: the length (4) and the CRC-32C (4) of a ManifestChangeSet,
// and then the ManifestChangeSet. Badger syncs the file after each record, and deletes files that
// the record has made superfluous only after that. So only the last record can be incomplete, and
// without it everything is as before.
const (
	manifestMagic      = "Bdgr\x00\x00\x00\x08"
	manifestRecordHead = 8
)

// TableSet has a change of MANIFEST for each of some tables, by their ids.
type TableSet map[uint64]*pb.ManifestChange

// ManifestRecord is one record of MANIFEST. A flush creates a table. A merge also deletes some.
type ManifestRecord []*pb.ManifestChange

// tables returns the tables that the record creates, or those that it deletes.
func (r ManifestRecord) tables(op pb.ManifestChange_Operation) TableSet {
	tables := TableSet{}
	for _, c := range r {
		if c.GetOp() == op {
			tables[c.GetId()] = c
		}
	}
	return tables
}

// Encode returns the record as it stands in the file.
func (r ManifestRecord) Encode() ([]byte, error) {
	body, err := proto.Marshal(&pb.ManifestChangeSet{Changes: r})
	b := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(body, castagnoli))
	return append(b, body...), err
}

// cutManifestRecord splits off the first record of b, if it is complete.
func cutManifestRecord(b []byte) (r ManifestRecord, rest []byte, ok bool) {
	if len(b) < manifestRecordHead {
		return nil, b, false
	}
	end := manifestRecordHead + int64(binary.BigEndian.Uint32(b))
	if end > int64(len(b)) {
		return nil, b, false
	}
	body := b[manifestRecordHead:end]
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return nil, b, false
	}
	var set pb.ManifestChangeSet
	if err := proto.Unmarshal(body, &set); err != nil {
		return nil, b, false
	}
	return set.GetChanges(), b[end:], true
}

// ReadManifest returns the current tables. interrupted reports that it has ignored the end of the
// file: an incomplete record, or a merge that was not verified.
func ReadManifest(dir string) (tables TableSet, interrupted bool, err error) {
	b, err := os.ReadFile(manifestPath(dir))
	if err != nil {
		return nil, false, err
	}
	rest, ok := bytes.CutPrefix(b, []byte(manifestMagic))
	if !ok {
		return nil, false, fmt.Errorf("%w: file %s", mvcc.ErrDamaged, badger.ManifestFilename)
	}
	tables = TableSet{}
	for {
		var r ManifestRecord
		r, rest, ok = cutManifestRecord(rest)
		if !ok {
			return tables, len(rest) > 0, nil
		}
		if len(rest) == 0 {
			if undo, err := canUndoMerge(dir, r); undo || err != nil {
				return tables, true, err
			}
		}
		for _, c := range r {
			if c.GetOp() == pb.ManifestChange_CREATE {
				tables[c.GetId()] = c
			} else {
				delete(tables, c.GetId())
			}
		}
	}
}

// canUndoMerge reports whether a record is that of a merge whose old tables are all intact. They
// are gone if an older version of zebu has written the record.
func canUndoMerge(dir string, r ManifestRecord) (bool, error) {
	old := r.tables(pb.ManifestChange_DELETE)
	_, err := checkTables(dir, old)
	if errors.Is(err, mvcc.ErrDamaged) {
		return false, nil
	}
	return err == nil && len(old) > 0, err
}

// writeManifest replaces MANIFEST by a new file that lists the given tables.
func writeManifest(dir string, tables TableSet) error {
	record, err := ManifestRecord(slices.Collect(maps.Values(tables))).Encode()
	if err != nil {
		return err
	}
	return vfs.Replace(vfs.OS, vfs.Replacement{
		Path:  manifestPath(dir),
		Temp:  manifestPath(dir) + copySuffix,
		Write: vfs.Content(append([]byte(manifestMagic), record...)),
	})
}
