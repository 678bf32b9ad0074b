// Package etcddirtest writes data directories in etcd's format, for tests that run no etcd.
package etcddirtest

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
)

// Dir describes the directory of a member. The members are m1, m2 and so on, with the ids 1, 2 and
// so on.
type Dir struct {
	PeerURLs      []string // one for each member
	Self          uint64
	Learners      []uint64
	Unstarted     []uint64 // members without a name
	HasOldMembers bool     // the database has other ids, as after a restore with etcdctl 3.4
	Restored      bool     // as etcdutl leaves it; otherwise the member has had a leader
	Changes       []Change // in the database, from revision 2 on
	Leases        []int64
	AuthRevision  uint64
	IsFenced      bool           // the database has a CORRUPT alarm
	Unsaved       []raftpb.Entry // applied, but without an effect on the database
	Logged        []raftpb.Entry // only in the log; Write sets their terms and indexes
	Uncommitted   int            // how many of them follow the commit index
}

// Change is a put or a deletion.
type Change struct {
	Key     string
	Lease   int64
	Deleted bool
}

// Entry returns a log entry with a request.
func Entry(r pb.InternalRaftRequest) raftpb.Entry {
	r.Header = &pb.RequestHeader{ID: 1}
	data, _ := r.Marshal()
	return raftpb.Entry{Data: data}
}

// ConfChange returns a log entry with a change of members.
func ConfChange(kind raftpb.ConfChangeType, id uint64, context string) raftpb.Entry {
	data, _ := (&raftpb.ConfChange{Type: kind, NodeID: id, Context: []byte(context)}).Marshal()
	return raftpb.Entry{Type: raftpb.EntryConfChange, Data: data}
}

// Put returns a log entry that puts a key.
func Put(key string) raftpb.Entry {
	return Entry(pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key)}})
}

// Write replaces the subdirectory member of dataDir.
func (d Dir) Write(t testing.TB, dataDir string) {
	t.Helper()
	member := filepath.Join(dataDir, "member")
	err := errors.Join(os.RemoveAll(member), os.MkdirAll(filepath.Join(member, "snap"), 0o700),
		d.writeDatabase(filepath.Join(member, "snap", "db")),
		d.writeLog(filepath.Join(member, "wal")))
	if err != nil {
		t.Fatal(err)
	}
}

// applied returns the index of the last entry in the database.
func (d Dir) applied() uint64 {
	if d.Restored {
		return uint64(len(d.PeerURLs))
	}
	return uint64(len(d.PeerURLs)+len(d.Unsaved)) + 1
}

func number(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func (d Dir) member(id uint64) []byte {
	member := map[string]any{
		"id":        id,
		"peerURLs":  d.PeerURLs[id-1 : id],
		"isLearner": slices.Contains(d.Learners, id),
	}
	if !slices.Contains(d.Unstarted, id) {
		member["name"] = fmt.Sprint("m", id)
	}
	encoded, _ := json.Marshal(member)
	return encoded
}

func (d Dir) writeDatabase(path string) error {
	buckets := map[string]map[string][]byte{
		"key":     d.keys(),
		"meta":    {"consistent_index": number(d.applied())},
		"auth":    {"authRevision": number(max(1, d.AuthRevision))},
		"members": {},
		"lease":   {},
	}
	for i := range d.PeerURLs {
		buckets["members"][fmt.Sprint(i+1)] = d.member(uint64(i + 1))
		if d.HasOldMembers {
			buckets["members"][fmt.Sprint(i+1)] = fmt.Appendf(nil, `{"id":%d,"name":"old"}`, 100+i)
		}
	}
	if d.IsFenced {
		fence, _ := (&pb.AlarmMember{Alarm: pb.AlarmType_CORRUPT, MemberID: 9}).Marshal()
		buckets["alarm"] = map[string][]byte{string(fence): {}}
	}
	for _, id := range d.Leases {
		lease := &leasepb.Lease{ID: id, TTL: 60}
		buckets["lease"][string(number(uint64(id)))], _ = lease.Marshal()
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for name, records := range buckets {
			b, err := tx.CreateBucket([]byte(name))
			for key, value := range records {
				err = errors.Join(err, b.Put([]byte(key), value))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, db.Close())
}

// keys returns the records of the changes. Each key is put only once.
func (d Dir) keys() map[string][]byte {
	records := map[string][]byte{}
	for i, c := range d.Changes {
		revision := int64(i + 2)
		at, kv := fmt.Sprintf("%s_%s", number(uint64(revision)),
			number(0)), mvccpb.KeyValue{Key: []byte(c.Key)}
		if c.Deleted {
			at += "t"
		} else {
			kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease = revision, revision, 1, c.Lease
		}
		records[at], _ = kv.Marshal()
	}
	return records
}

func (d Dir) writeLog(dir string) error {
	metadata, _ := (&pb.Metadata{NodeID: d.Self, ClusterID: 7}).Marshal()
	log, err := wal.Create(zap.NewNop(), dir, metadata)
	if err != nil {
		return err
	}
	entries := append(make([]raftpb.Entry, d.applied()), d.Logged...)
	for i := range d.PeerURLs {
		id, kind := uint64(i+1), raftpb.ConfChangeAddNode
		if slices.Contains(d.Learners, id) {
			kind = raftpb.ConfChangeAddLearnerNode
		}
		entries[i] = ConfChange(kind, id, string(d.member(id)))
	}
	copy(entries[len(d.PeerURLs):], d.Unsaved)
	for i := range entries {
		entries[i].Index, entries[i].Term = uint64(i+1), 1
		if i >= len(d.PeerURLs) {
			entries[i].Term = 2
		}
	}
	state := raftpb.HardState{
		Term:   entries[len(entries)-1].Term,
		Commit: uint64(len(entries) - d.Uncommitted),
	}
	err = log.Save(state, entries)
	if d.Restored {
		snapshot := walpb.Snapshot{Index: d.applied(), Term: 1, ConfState: &raftpb.ConfState{}}
		for i := range d.PeerURLs {
			snapshot.ConfState.Voters = append(snapshot.ConfState.Voters, uint64(i+1))
		}
		err = errors.Join(err, log.SaveSnapshot(snapshot))
	}
	return errors.Join(err, log.Close())
}

// V2 returns a log entry with a request of the v2 API.
func V2(r pb.Request) raftpb.Entry {
	data, _ := r.Marshal()
	return raftpb.Entry{Data: data}
}
