package etcddir

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
)

// Before 3.6, etcd takes its members from its last snapshot and its log, and so does this package.
// The database is unreliable: it keeps members after a restore or --force-new-cluster, and many
// releases never update a member in it. Its copy of Raft's list is out of date after a restore.

// Member is a member of an etcd cluster, in etcd's JSON format.
type Member struct {
	ID        uint64   `json:"id"`
	Name      string   `json:"name"` // empty if the member was added and has never started
	PeerURLs  []string `json:"peerURLs"`
	IsLearner bool     `json:"isLearner"`
}

func (d *Dir) addMember(encoded []byte) error {
	var m Member
	if err := json.Unmarshal(encoded, &m); err != nil {
		return fmt.Errorf("member: %w", err)
	}
	if _, known := d.Members[m.ID]; !known {
		d.Members[m.ID] = m
	}
	return nil
}

// ReadStartedMembers sets Self, and the Members that have a name. etcd may be running.
func (d *Dir) ReadStartedMembers() error {
	return recoverPanic(func() error {
		log, err := d.readLog()
		if err != nil {
			return err
		}
		var ids pb.Metadata
		err = ids.Unmarshal(log.metadata)
		d.Self = ids.NodeID
		return cmp.Or(err, d.readMembers(log, len(log.entries)))
	})
}

// readMembers replaces the members of the database, which contains so many entries of the log.
func (d *Dir) readMembers(log raftLog, applied int) error {
	stored := maps.Clone(d.Members)
	d.loadMembers(log)
	if err := d.replayMembers(log.entries[:applied], max(d.applied, log.state.Commit)); err != nil {
		return err
	}
	// The log also has the additions that etcd has rejected.
	maps.DeleteFunc(d.Members, func(id uint64, m Member) bool {
		_, isStored := stored[id]
		return m.Name == "" && !isStored
	})
	return d.replayMembers(log.entries[applied:], log.state.Commit)
}

// loadMembers sets the members at the start of the log. It keeps those of the database if neither
// the log nor a snapshot file has them.
func (d *Dir) loadMembers(log raftLog) {
	name, store := fmt.Sprintf("%016x-%016x.snap", log.start.Term, log.start.Index), v2Store{}
	snapshot, _ := store.load(filepath.Join(filepath.Dir(d.Database), name)) // there may be none
	state, members := cmp.Or(log.start.ConfState, &snapshot.ConfState), map[uint64]Member{}
	for _, id := range slices.Concat(state.Voters, state.Learners) {
		m := d.Members[id]
		for _, key := range []string{"raftAttributes", "attributes"} {
			_ = json.Unmarshal([]byte(store[v2MemberKey(id, key)]), &m) // fails if there is none
		}
		m.ID, m.IsLearner = id, slices.Contains(state.Learners, id)
		members[id] = m
	}
	for key := range store {
		d.HasShrunk = d.HasShrunk || strings.HasPrefix(key, "/0/removed_members/")
	}
	isBootstrap := log.start.Index == 0 && len(log.entries) > 0 &&
		log.entries[0].Type == raftpb.EntryConfChange
	if len(members) > 0 || isBootstrap {
		d.Members = members
	}
}

func v2MemberKey(id uint64, key string) string { return fmt.Sprintf("/0/members/%x/%s", id, key) }

func (d *Dir) replayMembers(entries []raftpb.Entry, commit uint64) error {
	for _, e := range entries {
		if e.Type == raftpb.EntryNormal {
			d.readName(e.Data)
		} else if err := d.changeMembers(e, e.Index <= commit); err != nil {
			return fmt.Errorf("entry %d: %w", e.Index, err)
		}
	}
	return nil
}

func (d *Dir) promote(id uint64) {
	if m, known := d.Members[id]; known {
		m.IsLearner = false
		d.Members[id] = m
	}
}

// changeMembers applies a change of members. If it is uncertain, the member counts as present, and
// as promoted.
func (d *Dir) changeMembers(e raftpb.Entry, committed bool) error {
	if e.Type != raftpb.EntryConfChange {
		return fmt.Errorf("unexpected type %v", e.Type)
	}
	var change raftpb.ConfChange
	if err := change.Unmarshal(e.Data); err != nil {
		return err
	}
	switch change.Type {
	case raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode:
		if change.Type == raftpb.ConfChangeAddNode {
			d.promote(change.NodeID)
		}
		var added Member
		_ = json.Unmarshal(change.Context, &added) // addMember reports the error
		if !d.isTaken(added.PeerURLs, added.ID) {  // otherwise etcd has rejected the change
			return d.addMember(change.Context)
		}
	case raftpb.ConfChangeUpdateNode:
		if m, known := d.Members[change.NodeID]; known && committed {
			var updated Member
			if err := json.Unmarshal(change.Context, &updated); err != nil {
				return fmt.Errorf("member: %w", err)
			}
			if !d.isTaken(updated.PeerURLs, m.ID) { // otherwise etcd has rejected the change
				m.PeerURLs = updated.PeerURLs
				d.Members[m.ID] = m
			}
		}
	case raftpb.ConfChangeRemoveNode:
		if committed {
			delete(d.Members, change.NodeID)
			d.HasShrunk = true
		}
	}
	return nil
}

// isTaken reports whether a started member other than self has one of the peer URLs.
func (d *Dir) isTaken(urls []string, self uint64) bool {
	isOne := func(u string) bool { return slices.Contains(urls, u) }
	for id, m := range d.Members {
		if id != self && m.Name != "" && slices.ContainsFunc(m.PeerURLs, isOne) {
			return true
		}
	}
	return false
}

// readName applies an entry in which a member announces its name at its start. Up to etcd 3.5, that
// is a write to the v2 store.
func (d *Dir) readName(data []byte) {
	var r pb.InternalRaftRequest
	if r.Unmarshal(data) != nil {
		r = pb.InternalRaftRequest{V2: v2Request(data)}
	}
	for id, m := range d.Members {
		if set := r.ClusterMemberAttrSet; set != nil && set.Member_ID == id {
			m.Name = cmp.Or(set.MemberAttributes, &membershippb.Attributes{}).Name
		} else if r.V2 != nil && r.V2.Path == v2MemberKey(id, "attributes") {
			_ = json.Unmarshal([]byte(r.V2.Val), &m) // a read has no value
		}
		d.Members[id] = m
	}
}
