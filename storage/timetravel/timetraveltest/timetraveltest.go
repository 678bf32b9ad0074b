// Package timetraveltest writes data directories for tests, one transaction after the other. The
// time of a transaction is the counter of its zxid, in seconds.
package timetraveltest

import (
	"encoding/binary"
	"fmt"
	"hash/adler32"
	"os"
	"path/filepath"
	"testing"

	"zebu/internal/client"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
)

// Dir is the data directory of a new server.
type Dir struct {
	Path string
	Zxid proto.Zxid // of the last transaction
	// ClockError is added to the times of further transactions.
	ClockError proto.Millis

	t     *testing.T
	state *replica.Replica
	log   string // "" if the next transaction begins a file
	bytes []byte // of that file
}

// New returns a directory with the snapshot of the empty state.
func New(t *testing.T) *Dir {
	d := &Dir{Path: t.TempDir(), t: t, state: replica.New(replica.Options{Etcd: true})}
	d.Snapshot()
	return d
}

func (d *Dir) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// Write writes a file.
func Write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Body is the body of a transaction.
type Body interface{ Append([]byte) []byte }

// Txn logs a transaction. body can be nil.
func (d *Dir) Txn(session proto.SessionID, cxid int32, op proto.OpCode, body Body) {
	d.Zxid++
	at := proto.Millis(d.Zxid.Counter())*1000 + d.ClockError
	hdr := proto.TxnHeader{ClientID: session, Cxid: cxid, Zxid: d.Zxid, Time: at, Type: op}
	var encoded []byte
	if body != nil {
		encoded = body.Append(nil)
	}
	if d.state != nil {
		d.must(d.state.Replay(&hdr, encoded))
	}
	if d.log == "" {
		d.log = filepath.Join(d.Path, "version-2", fmt.Sprintf("log.%x", int64(d.Zxid)))
		d.bytes = (&proto.FileHeader{Magic: proto.TxnLogMagic, Version: 2}).Append(nil)
	}
	txn := append(hdr.Append(nil), encoded...)
	d.bytes = binary.BigEndian.AppendUint64(d.bytes, uint64(adler32.Checksum(txn)))
	d.bytes = append(proto.AppendBuf(d.bytes, txn), proto.TxnEOR)
	Write(d.t, d.log, string(d.bytes)+string(make([]byte, 64)))
}

// Create logs the creation of a node.
func (d *Dir) Create(session proto.SessionID, path string, ephemeral bool) {
	txn := proto.CreateTxn{Path: path, ACL: client.OpenACL(), Ephemeral: ephemeral}
	d.Txn(session, 1, proto.OpCreate, &txn)
}

// Multi logs a multi.
func (d *Dir) Multi(session proto.SessionID, ops ...proto.SubTxn) {
	d.Txn(session, 1, proto.OpMulti, &proto.MultiTxn{Txns: ops})
}

// Delete returns an operation for a multi.
func Delete(path string) proto.SubTxn {
	return proto.SubTxn{Type: proto.OpDelete, Data: proto.AppendStr(nil, path)}
}

type buffer []byte

func (b buffer) Append(dst []byte) []byte { return proto.AppendBuf(dst, b) }

// Etcd logs a request of the etcd API.
func (d *Dir) Etcd(session proto.SessionID, r mvcc.Record) {
	record, err := r.Encode()
	d.must(err)
	d.Txn(session, 1, proto.OpEtcd, buffer(record))
}

// Snapshot writes a snapshot, and ends the log.
func (d *Dir) Snapshot() {
	store, err := storage.Open(storage.DefaultOptions(d.Path))
	d.must(err)
	_, err = store.WriteSnapshot(d.state.Image())
	d.must(err)
	d.must(store.Close())
	d.log = ""
}

// Skip leaves out n transactions, and ends the log. No snapshot can follow.
func (d *Dir) Skip(n int) { d.Zxid, d.log, d.state = d.Zxid+proto.Zxid(n), "", nil }

// Purge removes the first snapshot and all logs.
func (d *Dir) Purge() {
	d.Remove("log.*")
	d.Remove("snapshot.0")
}

// Remove removes the files that match a pattern.
func (d *Dir) Remove(pattern string) {
	names, err := filepath.Glob(filepath.Join(d.Path, "version-2", pattern))
	d.must(err)
	for _, name := range names {
		d.must(os.Remove(name))
	}
}
