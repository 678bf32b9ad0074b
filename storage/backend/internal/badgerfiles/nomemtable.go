package badgerfiles

import (
	"errors"

	"github.com/dgraph-io/badger/v4"
)

// If Badger cannot create a memtable, the write fails, and each read panics from then on. Reads
// that can run during a write use the functions of this file, which return an error instead.

// ErrNoMemTable is the error of a read while Badger has no memtable.
var ErrNoMemTable = errors.New("the etcd storage could not create a file (check the disk, its " +
	"free inodes, and the open file limit)")

// GetItem is txn.Get.
func GetItem(txn *badger.Txn, key []byte) (item *badger.Item, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = errorOfPanic(txn, p)
		}
	}()
	return txn.Get(key)
}

// NewIterator is txn.NewIterator.
func NewIterator(txn *badger.Txn, o badger.IteratorOptions) (it *badger.Iterator, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = errorOfPanic(txn, p)
			forgetIterator(txn)
		}
	}()
	return txn.NewIterator(o), nil
}

// errorOfPanic returns ErrNoMemTable, or continues a panic that has another cause.
func errorOfPanic(txn *badger.Txn, p any) error {
	if hasMemTable(txn) {
		panic(p)
	}
	return ErrNoMemTable
}
