package mvcc

import (
	"encoding/binary"
	"fmt"
)

// The summary of a change has all that [Open] needs of it:
//
//	checksum  4 bytes  of the record, for the digest
//	size      4 bytes  of the record's key and value
//	fields    the rest: the KeyValue's protobuf without the field Value
//
// Storages keep summaries on disk, so this format must not change.
const summaryHeadLen = 8

// SummaryScanner is a [View] that has summaries of changes. [Open] then does not read their values,
// and so does not find out whether these are damaged.
type SummaryScanner interface {
	// ScanSummaries is like [View.Scan], but may pass the result of [AppendSummary] in place of a
	// value. It says so with summary.
	ScanSummaries(from, to []byte, visit func(key, value []byte, summary bool) error) error
}

// AppendSummary appends the summary of a record to b. It appends nothing unless the record is the
// put of a value.
func AppendSummary(b, key, value []byte) []byte {
	const numberTags, kvValueTag = "\x10\x18\x20", 5<<3 | 2 // the fields of a KeyValue
	_, rest := cutField(value, keyTag)
	for _, tag := range []byte(numberTags) {
		if len(rest) > 0 && rest[0] == tag {
			_, n := binary.Uvarint(rest[1:])
			rest = rest[1+max(n, 0):]
		}
	}
	contents, after := cutField(rest, kvValueTag)
	if contents == nil || !IsChange(key) {
		return b
	}
	b = binary.BigEndian.AppendUint32(b, recordChecksum(key, value))
	b = binary.BigEndian.AppendUint32(b, uint32(len(key)+len(value)))
	return append(append(b, value[:len(value)-len(rest)]...), after...)
}

// changeFacts returns the checksum and the size of a record, and the encoding of its KeyValue. If
// value is a summary, that lacks the field Value.
func changeFacts(key, value []byte, summary bool) (sum, size uint32, kv []byte, err error) {
	switch {
	case !summary:
		return recordChecksum(key, value), uint32(len(key) + len(value)), value, nil
	case len(value) < summaryHeadLen:
		return 0, 0, nil, fmt.Errorf("a summary of %d bytes", len(value))
	}
	sum, size = binary.BigEndian.Uint32(value), binary.BigEndian.Uint32(value[4:])
	return sum, size, value[summaryHeadLen:], nil
}

// scanSummaries visits all changes of a view, as summaries if it has them.
func scanSummaries(view View, visit func(key, value []byte, summary bool) error) error {
	from, to := []byte{prefixChange}, []byte{prefixChange + 1}
	if scanner, ok := view.(SummaryScanner); ok {
		return scanner.ScanSummaries(from, to, visit)
	}
	return view.Scan(from, to, func(key, value []byte) error { return visit(key, value, false) })
}
