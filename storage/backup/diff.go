package backup

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
)

// Difference lists the objects of one kind that a restore changes. The names are sorted.
type Difference struct {
	Kind                    string
	Added, Changed, Removed []string
}

// Compare returns what changes if restored replaces now. It compares data, ACLs and owners, but
// neither versions nor times. It omits kinds without differences.
func Compare(now, restored *State) (list []Difference, err error) {
	seed := maphash.MakeSeed()
	a, err := now.index(seed)
	if err != nil {
		return nil, err
	}
	b, err := restored.index(seed)
	if err != nil {
		return nil, err
	}
	list = []Difference{
		compare("znodes", a.znodes, b.znodes),
		compare("sessions", a.sessions, b.sessions),
		compare("etcd keys", a.keys, b.keys),
		compare("etcd leases", a.leases, b.leases),
		compare("etcd users and roles", a.users, b.users),
	}
	return slices.DeleteFunc(list, func(d Difference) bool {
		return len(d.Added)+len(d.Changed)+len(d.Removed) == 0
	}), nil
}

func compare(kind string, now, restored hashes) Difference {
	d := Difference{Kind: kind}
	for name, hash := range restored {
		if other, ok := now[name]; !ok {
			d.Added = append(d.Added, name)
		} else if other != hash {
			d.Changed = append(d.Changed, name)
		}
	}
	for name := range now {
		if _, ok := restored[name]; !ok {
			d.Removed = append(d.Removed, name)
		}
	}
	slices.Sort(d.Added)
	slices.Sort(d.Changed)
	slices.Sort(d.Removed)
	return d
}

// hashes maps the names of objects to hashes of their contents.
type hashes map[string]uint64

// index has the hashes of a state. It implements [mvcc.Contents].
type index struct {
	seed                                  maphash.Seed
	znodes, sessions, keys, leases, users hashes
}

func (s *State) index(seed maphash.Seed) (*index, error) {
	x := &index{seed, hashes{}, hashes{}, hashes{}, hashes{}, hashes{}}
	img := s.rep.Image()
	for id := range img.Sessions {
		x.sessions[fmt.Sprintf("%#x", uint64(id))] = 0
	}
	acls := map[int64]uint64{}
	for id, acl := range img.ACLs {
		var b []byte
		for i := range acl {
			b = acl[i].Append(b)
		}
		acls[id] = maphash.Bytes(seed, b)
	}
	img.Nodes(func(path string, data []byte, acl int64, st *proto.StatPersisted) bool {
		if path != proto.ConfigPath {
			name := cmp.Or(strings.Clone(path), "/")
			x.znodes[name] = x.hash(data, acls[acl], int64(st.EphemeralOwner))
		}
		return true
	})
	return x, s.keys.contents(x)
}

func (x *index) hash(data []byte, acl uint64, owner int64) uint64 {
	return maphash.Comparable(x.seed, [3]uint64{maphash.Bytes(x.seed, data), acl, uint64(owner)})
}

func (x *index) Change(_, value []byte) error {
	var kv mvccpb.KeyValue
	if err := kv.Unmarshal(value); err != nil {
		return err
	}
	if kv.Version == 0 { // a deletion
		delete(x.keys, string(kv.Key))
	} else {
		x.keys[string(kv.Key)] = x.hash(kv.Value, 0, kv.Lease)
	}
	return nil
}

func (x *index) Lease(l mvcc.Lease) error {
	x.leases[fmt.Sprintf("%x", int64(l.ID))] = 0
	return nil
}

func (x *index) Alarm(*pb.AlarmMember) error { return nil }

func (x *index) Auth(key string, value []byte) error {
	user, role, err := etcdauth.Parse(key, value)
	switch {
	case user != nil:
		x.users["user "+string(user.Name)] = x.hash(value, 0, 0)
	case role != nil:
		x.users["role "+string(role.Name)] = x.hash(value, 0, 0)
	case err == nil:
		if state, _ := etcdauth.DecodeState(value); state.Enabled {
			x.users["authentication"] = 0
		}
	}
	return err
}
