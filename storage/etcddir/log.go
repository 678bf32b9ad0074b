package etcddir

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"zebu/mvcc"
)

// ReadLog returns the writes that are in the log but not in the database. They are committed only
// if the cluster has one voter, so the caller must check Members afterwards.
//
// It includes entries after the stored commit index. etcd does not sync that index before it
// acknowledges a write, and a single voter commits its whole log when it starts.
func (d *Dir) ReadLog() (records []mvcc.Record, err error) {
	err = recoverPanic(func() error {
		log, err := d.readLog()
		if err != nil {
			return err
		}
		entries, err := d.unappliedEntries(log)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.Type == raftpb.EntryNormal {
				records, err = appendWrite(records, e.Data)
			}
			if err != nil {
				return fmt.Errorf("entry %d: %w", e.Index, err)
			}
		}
		records = slices.DeleteFunc(records, isCheckpoint)
		return d.readMembers(log, len(log.entries)-len(entries))
	})
	if err != nil {
		return nil, fmt.Errorf("read etcd's log in %s: %w", d.wal, err)
	}
	return records, nil
}

// raftLog is the part of etcd's log that follows a snapshot.
type raftLog struct {
	start    walpb.Snapshot
	restored uint64 // the number of entries that etcdutl has written, or 0
	metadata []byte
	state    raftpb.HardState
	entries  []raftpb.Entry
}

// readLog reads the log from the last snapshot that the database contains, if that is open.
func (d *Dir) readLog() (log raftLog, err error) {
	snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), d.wal)
	if err != nil {
		return log, err
	}
	for _, s := range snapshots {
		// etcdutl logs one entry for each member, in term 1, and a snapshot after them. Only these
		// entries have the names. Each leader adds an entry in a later term.
		if s.Term == 1 {
			log.restored = s.Index
		} else if s.Index <= d.applied || d.db == nil {
			log.start = s
		}
	}
	files, err := wal.OpenForRead(zap.NewNop(), d.wal, log.start)
	if err != nil {
		return log, err
	}
	// ReadAll closes the files of a log that is open for reading.
	log.metadata, log.state, log.entries, err = files.ReadAll()
	return log, err
}

func (d *Dir) unappliedEntries(log raftLog) ([]raftpb.Entry, error) {
	var ids pb.Metadata
	if err := ids.Unmarshal(log.metadata); err != nil {
		return nil, err
	}
	d.Self, d.ClusterID = ids.NodeID, ids.ClusterID
	start, entries, commit := log.start, log.entries, log.state.Commit
	last, needed := start.Index+uint64(len(entries)), max(d.applied, commit)
	d.Restored = log.restored > 0 && last == log.restored
	if last < needed {
		return nil, fmt.Errorf("it ends at entry %d, but entry %d was committed", last, needed)
	}
	return entries[d.applied-start.Index:], nil
}

// appendWrite appends the request of an entry, if it changes keys, leases, alarms, users or roles,
// or if it is a [Checkpoint].
func appendWrite(records []mvcc.Record, data []byte) ([]mvcc.Record, error) {
	var r pb.InternalRaftRequest
	if err := r.Unmarshal(data); err != nil {
		// A request of the v2 API changes nothing in the database; see [Dir.V2Keys].
		return records, new(pb.Request).Unmarshal(data)
	}
	if len(r.XXX_unrecognized) > 0 {
		return nil, errors.New("etcd 3.6 has no such request: restore a snapshot instead")
	}
	if r.AuthUserAdd.GetPassword() != "" || r.AuthUserChangePassword.GetPassword() != "" {
		return nil, errors.New("it has a password without a hash: start and stop etcd once")
	}
	if w := (mvcc.Record{Request: r.AuthRoleGet}); isCheckpoint(w) {
		return append(records, w), nil
	}
	for _, request := range []mvcc.Message{
		r.Put, r.DeleteRange, r.Txn, r.Compaction, r.LeaseGrant, r.LeaseRevoke, r.LeaseCheckpoint,
		r.Alarm, r.AuthEnable, r.AuthDisable,
		r.AuthUserAdd, r.AuthUserDelete, r.AuthUserChangePassword,
		r.AuthUserGrantRole, r.AuthUserRevokeRole,
		r.AuthRoleAdd, r.AuthRoleDelete, r.AuthRoleGrantPermission, r.AuthRoleRevokePermission,
	} {
		if reflect.ValueOf(request).IsNil() {
			continue
		}
		record := mvcc.NewRecord(request)
		if r.Header != nil {
			record.User, record.AuthRevision = r.Header.Username, r.Header.AuthRevision
		}
		return append(records, record), nil
	}
	return records, nil
}
