package datadir

import (
	"zebu/proto"
	"zebu/storage"
)

// WriteTime returns the time of a transaction, or 0 if it is in no readable log.
func WriteTime(store *storage.Store, z proto.Zxid) (at proto.Millis) {
	_, _ = store.Scan(z-1, z, func(hdr *proto.TxnHeader, _ []byte) error {
		at = hdr.Time
		return nil
	})
	return at
}
