package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/golang/snappy"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
	"zebu/znode"
)

func noProgress(string, int64, int64) {}

// IsDir reports whether path is a backup, or a directory that zebu backup writes to.
func IsDir(path string) bool {
	entries, _ := os.ReadDir(path)
	for _, e := range entries {
		name := e.Name()
		if name == manifestName || name == lockName || backupName.MatchString(name) {
			return true
		}
	}
	return false
}

// OfLog returns the backup whose log is the file path, or nil if that is another kind of file.
func OfLog(path string) (*Backup, error) {
	dir := filepath.Dir(path)
	if _, err := os.Stat(filepath.Join(dir, manifestName)); err == nil {
		if _, err := os.Stat(path); err == nil && filepath.Base(path) == logName {
			return readManifest(dir)
		}
	}
	if beginsWithTxnFrame(path) {
		return nil, fmt.Errorf("%s is a backup log: it must be named %s and be in the same "+
			"directory as its %s", path, logName, manifestName)
	}
	return nil, nil
}

func beginsWithTxnFrame(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var head [2]byte // the kind, and the first byte of the length
	_, err = f.ReadAt(head[:], 0)
	return err == nil && head == [2]byte{kindTxn, 0}
}

// ReadLog calls f for each transaction. The record is valid only during the call, and has no Txn.
func (b *Backup) ReadLog(ctx context.Context, f func(*storage.Record) error) error {
	var offset int64
	return b.readLog(ctx, Target{}, noProgress, func(hdr *proto.TxnHeader, body []byte) error {
		rec := storage.Record{Offset: offset, Header: *hdr, Body: body}
		offset += int64(frameHeaderSize + txnHeaderSize + len(body) + frameChecksumSize)
		return f(&rec)
	})
}

// ReadZnodes passes the sessions, ACLs and znodes of the snapshot to a builder.
func (b *Backup) ReadZnodes(builder storage.Builder) error {
	f, err := os.Open(b.file(znodesName))
	if err == nil {
		defer f.Close()
		err = storage.DecodeSnapshot(snappy.NewReader(f), builder)
	}
	if err != nil {
		return b.readError(znodesName, err)
	}
	return nil
}

// Keys is an etcd key space to which the transactions of a log can be applied. It is in a temporary
// directory until Close.
type Keys struct{ space *keySpace }

// OpenKeys returns the key space of the snapshot of b, or an empty one if b is nil.
func OpenKeys(ctx context.Context, b *Backup) (*Keys, error) {
	k, err := newKeySpace()
	if err != nil {
		return nil, err
	}
	if b != nil && b.Etcd.Size > 0 {
		err = b.readFile(ctx, etcdName, "Reading", noProgress, k.load)
	}
	if err == nil {
		err = k.open()
	}
	if err != nil {
		return nil, errors.Join(err, k.close())
	}
	return &Keys{k}, nil
}

// Apply applies a transaction of the etcd API.
func (k *Keys) Apply(rec *storage.Record) (mvcc.Result, error) {
	d := proto.NewDecoder(rec.Body)
	result, err := k.space.store.Replay(rec.Header.Zxid, d.Buf())
	if err != nil {
		return result, err
	}
	return result, k.space.commitIfFull()
}

// Store returns the key space for reading.
func (k *Keys) Store() *mvcc.Store { return k.space.store }

// Close removes the temporary files.
func (k *Keys) Close() error { return k.space.close() }

// Tree returns the znodes of the state.
func (s *State) Tree() *znode.Tree { return s.rep.Tree() }

// Store returns the etcd keys of the state.
func (s *State) Store() *mvcc.Store { return s.keys.store }
