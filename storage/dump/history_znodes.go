package dump

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"time"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/timetravel"
	"zebu/storage/treecopy"
	"zebu/znode"
)

// znodeChanges returns the changes that a transaction of ZooKeeper's API makes in the subtree.
func (r *historyReader) znodeChanges(rec *storage.Record) (changes []change) {
	hdr := &rec.Header
	if hdr.Type == proto.OpReconfig {
		d := proto.NewDecoder(rec.Body)
		r.addServers(decodeOp(hdr.Type, &d, true).Data)
	}
	aboutSession := hdr.Type == proto.OpCreateSession || hdr.Type == proto.OpCloseSession
	if !aboutSession && !bytes.Contains(rec.Body, []byte(r.znodeScope.subtree[0].Key)) {
		return nil
	}
	d := proto.NewDecoder(rec.Body)
	op := decodeOp(hdr.Type, &d, r.Format.Data)
	switch hdr.Type {
	case proto.OpCreateSession:
		r.sessions[hdr.ClientID] = newSession(hdr.ClientID, op.Timeout)
		r.sessions[hdr.ClientID].Opened = timetravel.TimeOf(hdr)
		return nil
	case proto.OpCloseSession:
		return r.endSession(hdr, op.Paths)
	case proto.OpMulti:
		if slices.ContainsFunc(op.Ops, func(o opEntry) bool { return o.Type == "error" }) {
			return nil
		}
		for i := range op.Ops {
			// A copy creates and deletes this node again and again, to advance a counter.
			path := op.Ops[i].Path
			if path == r.znodeScope.path || !strings.HasSuffix(path, "/"+treecopy.CounterNode) {
				changes = r.appendZnodeChange(changes, hdr.ClientID, &op.Ops[i], "multi")
			}
		}
		return changes
	}
	return r.appendZnodeChange(nil, hdr.ClientID, &op, "")
}

func (r *historyReader) appendZnodeChange(
	changes []change, session proto.SessionID, op *opEntry, cause string,
) []change {
	if !r.znodeScope.subtree.Has(op.Path) {
		return changes
	}
	c := change{
		Type:    op.Type,
		Cause:   cause,
		Size:    op.Size,
		Data:    op.Data,
		Version: op.Version,
		ACL:     op.ACL,
		name:    op.Path,
	}
	switch op.Type {
	case "create", "create2":
		c.Type = "create"
		if slices.Contains(op.Flags, "ephemeral") {
			c.Kind = "ephemeral"
			r.setOwner(op.Path, session)
		}
	case "createContainer":
		c.Type, c.Kind = "create", "container"
	case "createTTL":
		c.Type, c.Kind = "create", "ttl"
	case "delete":
		if r.owners[hashOf(op.Path)] != 0 {
			c.Kind = "ephemeral"
		}
		r.removeOwner(op.Path)
	case "deleteContainer":
		c.Type, c.Cause, c.automatic = "delete", "empty container or expired TTL", true
	case "reconfig":
		c.Type, c.Cause = "setData", "reconfig"
	case "setACL":
		if session == 0 { // the leader has changed the session keys, which are hidden
			return changes
		}
	case "setData":
	default:
		return changes
	}
	return append(changes, c)
}

// endSession returns the deletions of a session's ephemeral nodes. The transaction need not list
// them.
func (r *historyReader) endSession(hdr *proto.TxnHeader, listed []string) (changes []change) {
	cause := "session closed"
	if hdr.Cxid == 0 { // no request of a client has this number
		cause = "session expired"
	}
	paths := slices.AppendSeq(listed, maps.Values(r.ephemerals[hdr.ClientID]))
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		if r.znodeScope.subtree.Has(path) {
			r.removeOwner(path)
			c := change{Type: "delete", Cause: cause, name: path, automatic: true}
			changes = append(changes, c)
		}
	}
	for hash := range r.ephemerals[hdr.ClientID] {
		delete(r.owners, hash)
	}
	delete(r.ephemerals, hdr.ClientID)
	return changes
}

func (r *historyReader) setOwner(path string, session proto.SessionID) {
	r.removeOwner(path)
	if r.ephemerals[session] == nil {
		r.ephemerals[session] = map[uint64]string{}
	}
	hash := hashOf(path)
	parent := cmp.Or(path[:max(0, strings.LastIndexByte(path, '/'))], "/")
	if r.inServer && path != r.znodeScope.path && parent != r.znodeScope.path {
		path = ""
	}
	r.ephemerals[session][hash], r.owners[hash] = strings.Clone(path), session
}

func (r *historyReader) removeOwner(path string) {
	hash := hashOf(path)
	delete(r.ephemerals[r.owners[hash]], hash)
	delete(r.owners, hash)
}

var hashSeed = maphash.MakeSeed()

func hashOf(path string) uint64 { return maphash.String(hashSeed, path) }

// sessionBuilder takes the sessions, their ephemeral nodes and the members from a snapshot.
type sessionBuilder struct {
	storage.NopBuilder
	r *historyReader
}

// AddSession implements [storage.Builder].
func (b sessionBuilder) AddSession(id proto.SessionID, timeout int32) error {
	if b.r.sessions[id] == nil {
		b.r.sessions[id] = newSession(id, timeout)
	}
	return nil
}

// AddNode implements [storage.Builder].
func (b sessionBuilder) AddNode(path string, data []byte, _ int64, st *proto.StatPersisted) error {
	if path == proto.ConfigPath {
		b.r.addServers(data)
	}
	if cmp.Or(path, "/") == b.r.znodeScope.path {
		b.r.inSnapshot = &Change{
			Type: "snapshot",
			Name: b.r.znodeScope.path,
			Time: time.UnixMilli(int64(st.Mtime)),
			Zxid: st.Mzxid,
			Data: bytes.Clone(data),
		}
	}
	owner := st.EphemeralOwner
	isSession := owner != 0 && owner != proto.ContainerOwner && !znode.EncodesTTL(owner)
	if isSession && b.r.znodeScope.subtree.Has(path) {
		b.r.setOwner(path, owner)
	}
	return nil
}
