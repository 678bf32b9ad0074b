package mvcc

// Outline is what [Open] needs of a change.
type Outline struct {
	KeyValue []byte // the protobuf of the KeyValue; its field Value may be left out
	Size     int    // the length of the whole protobuf
	Checksum uint32 // the CRC-32C of the record's key, followed by the whole protobuf
}

// OutlineOf returns the outline of a record. It leaves nothing out.
func OutlineOf(key, value []byte) Outline {
	return Outline{KeyValue: value, Size: len(value), Checksum: recordChecksum(key, value)}
}

// OutlineView is a [View] that has the outlines of changes without reading their values.
type OutlineView interface {
	// ScanOutlines is like Scan, for keys of changes. visit must not keep its arguments.
	ScanOutlines(from, to []byte, visit func(key []byte, o Outline) error) error
}

// ScanOutlines is [OutlineView.ScanOutlines] for any view.
func ScanOutlines(v View, from, to []byte, visit func(key []byte, o Outline) error) error {
	if fast, ok := v.(OutlineView); ok {
		return fast.ScanOutlines(from, to, visit)
	}
	return v.Scan(from, to, func(key, value []byte) error {
		return visit(key, OutlineOf(key, value))
	})
}
