package etcddir

import (
	"encoding/json"
	"fmt"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
)

// Many releases of etcd 3.5 never update a member in the database. It then looks like a learner
// after its promotion, and has no name after its start. So other records are read too.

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

// readVoters applies Raft's own list of voters. The database has it since etcd 3.5.
func (d *Dir) readVoters(confState []byte) error {
	if confState == nil {
		return nil
	}
	var state raftpb.ConfState
	if err := json.Unmarshal(confState, &state); err != nil {
		return fmt.Errorf("voters: %w", err)
	}
	for _, id := range state.Voters {
		d.promote(id)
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
	case raftpb.ConfChangeAddNode:
		d.promote(change.NodeID)
		return d.addMember(change.Context)
	case raftpb.ConfChangeAddLearnerNode:
		return d.addMember(change.Context)
	case raftpb.ConfChangeUpdateNode:
		if m, known := d.Members[change.NodeID]; known && committed {
			var updated Member
			if err := json.Unmarshal(change.Context, &updated); err != nil {
				return fmt.Errorf("member: %w", err)
			}
			m.PeerURLs = updated.PeerURLs
			d.Members[m.ID] = m
		}
	case raftpb.ConfChangeRemoveNode:
		if committed {
			delete(d.Members, change.NodeID)
			d.HasShrunk = true
		}
	}
	return nil
}

// readNames adds the names that members have announced at their starts, if the database lacks them.
// Up to etcd 3.5, an announcement is a write to the v2 store.
func (d *Dir) readNames(entries []raftpb.Entry) {
	for id, m := range d.Members {
		if m.Name == "" {
			m.Name = d.announcedName(id, entries)
			d.Members[id] = m
		}
	}
}

func (d *Dir) announcedName(id uint64, entries []raftpb.Entry) string {
	store := v2Store{}
	index, _ := store.loadSnapshot(filepath.Dir(d.Database)) // [Dir.V2Keys] reports an error
	for _, e := range entries {
		if e.Type != raftpb.EntryNormal {
			continue
		}
		var r pb.InternalRaftRequest
		if r.Unmarshal(e.Data) == nil && r.ClusterMemberAttrSet != nil {
			set := r.ClusterMemberAttrSet
			if set.Member_ID == id && set.MemberAttributes != nil {
				return set.MemberAttributes.Name
			}
		}
		if e.Index > index {
			store.apply(v2Request(e.Data), e.Index)
		}
	}
	var announced Member
	attributes := store[fmt.Sprintf("/0/members/%x/attributes", id)]
	_ = json.Unmarshal([]byte(attributes), &announced) // fails if there are none
	return announced.Name
}
