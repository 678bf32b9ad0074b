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
