package backend

import (
	"github.com/dgraph-io/badger/v4"
	"google.golang.org/protobuf/encoding/protowire"

	"zebu/mvcc"
)

// maxOutline is the size of the largest outline that Badger gets. For a change with a longer etcd
// key, the value is read instead.
const maxOutline = 1 << 10

// appendRecord appends what Badger gets of a change in a segment: the extent, and the KeyValue
// without its field Value. It appends only the extent if that would gain little.
func appendRecord(b []byte, e extent, keyValue []byte) []byte {
	return appendOutline(e.append(b), keyValue, min(maxOutline, len(keyValue)/2))
}

// appendOutline appends a KeyValue without its field Value, unless that is longer than limit.
func appendOutline(b, keyValue []byte, limit int) []byte {
	const valueField = 5
	start := len(b)
	for len(keyValue) > 0 {
		field, _, n := protowire.ConsumeField(keyValue)
		if n < 0 || (field != valueField && len(b)-start+n > limit) {
			return b[:start]
		}
		if field != valueField {
			b = append(b, keyValue[:n]...)
		}
		keyValue = keyValue[n:]
	}
	return b
}

// ScanOutlines implements [mvcc.View].
func (v *view) ScanOutlines(from, to []byte, visit func([]byte, mvcc.Outline) error) error {
	return v.scan(from, to, func(item *badger.Item, r *segmentReader) error {
		key := item.Key()
		return item.Value(func(record []byte) error {
			if item.UserMeta() != extentMeta || len(record) <= extentLen {
				value, err := v.valueOf(item, record, r)
				if err != nil {
					return err
				}
				return visit(key, mvcc.OutlineOf(key, value))
			}
			e, err := decodeExtent(record)
			if err != nil {
				return err
			}
			o := mvcc.Outline{KeyValue: record[extentLen:], Size: int(e.size), Checksum: e.sum}
			return visit(key, o)
		})
	})
}
