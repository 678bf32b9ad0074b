package dump

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage"
)

// Snapshot prints the sessions, ACLs, nodes and digest of a snapshot.
func Snapshot(out io.Writer, file string, f Format) error {
	w := bufio.NewWriter(out)
	d := &snapshotDumper{w: w, data: f.Data}
	if f.JSON {
		d.json = ui.JSONLines(w)
	}
	tail, err := readSnapshot(file, d)
	if err == nil {
		err = d.tail(tail)
	}
	return errors.Join(w.Flush(), err)
}

// readSnapshot passes the content of a snapshot file to b and verifies its checksums.
func readSnapshot(name string, b storage.Builder) (tail storage.SnapshotTail, err error) {
	r, err := storage.OpenSnapshot(vfs.OS, name)
	if err != nil {
		return tail, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if tail, err = storage.ReadSnapshotStream(r, b); err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return tail, err
}

// snapshotDumper prints the content of a snapshot.
type snapshotDumper struct {
	storage.NopBuilder
	w    io.Writer
	json *json.Encoder // nil for text
	data bool
}

type sessionEntry struct {
	Session string `json:"session"`
	Timeout int32  `json:"timeout"` // milliseconds
}

type aclEntry struct {
	ACLID int64    `json:"aclID"`
	ACL   []string `json:"acl"`
}

type nodeEntry struct {
	Path string `json:"path"`
	// Size is the number of bytes of data. It is absent if the data is null.
	Size     *int         `json:"size,omitempty"`
	Data     []byte       `json:"data,omitempty"`
	ACLID    int64        `json:"aclID"`
	Czxid    string       `json:"czxid"`
	Mzxid    string       `json:"mzxid"`
	Pzxid    string       `json:"pzxid"`
	Ctime    proto.Millis `json:"ctime"` // milliseconds
	Mtime    proto.Millis `json:"mtime"`
	Version  int32        `json:"version"`
	Cversion int32        `json:"cversion"` // number of children ever created
	Aversion int32        `json:"aversion"`
	Owner    string       `json:"ephemeralOwner,omitempty"`
}

type tailEntry struct {
	DigestZxid    string `json:"digestZxid,omitempty"`
	DigestVersion int32  `json:"digestVersion,omitempty"`
	Digest        string `json:"digest,omitempty"`
	LastZxid      string `json:"lastProcessedZxid,omitempty"`
}

// AddSession implements [storage.Builder].
func (d *snapshotDumper) AddSession(id proto.SessionID, timeout int32) error {
	if d.json != nil {
		return d.json.Encode(sessionEntry{id.String(), timeout})
	}
	_, err := fmt.Fprintf(d.w, "session %s timeout %v\n",
		id, time.Duration(timeout)*time.Millisecond)
	return err
}

// AddACL implements [storage.Builder]. Nodes refer to the ACL by its id.
func (d *snapshotDumper) AddACL(id int64, acl []proto.ACL) error {
	v := aclEntry{id, aclStrings(acl)}
	if d.json != nil {
		return d.json.Encode(v)
	}
	_, err := fmt.Fprintf(d.w, "acl %d %s\n", id, ui.Word(strings.Join(v.ACL, ",")))
	return err
}

// AddNode implements [storage.Builder].
func (d *snapshotDumper) AddNode(
	path string, data []byte, aclID int64, st *proto.StatPersisted,
) error {
	if path == "" {
		path = "/"
	}
	v := nodeEntry{
		Path:     path,
		ACLID:    aclID,
		Czxid:    st.Czxid.String(),
		Mzxid:    st.Mzxid.String(),
		Pzxid:    st.Pzxid.String(),
		Ctime:    st.Ctime,
		Mtime:    st.Mtime,
		Version:  st.Version,
		Cversion: st.Cversion,
		Aversion: st.Aversion,
	}
	if data != nil {
		n := len(data)
		v.Size = &n
		if d.data {
			v.Data = data
		}
	}
	if st.EphemeralOwner != 0 {
		v.Owner = ownerString(st.EphemeralOwner)
	}
	if d.json != nil {
		return d.json.Encode(v)
	}
	return v.print(d.w)
}

func (n *nodeEntry) print(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "node %s", ui.Word(n.Path))
	switch {
	case n.Size == nil:
		b.WriteString(" no data")
	case n.Data != nil:
		fmt.Fprintf(&b, " %d bytes %q", *n.Size, n.Data)
	default:
		fmt.Fprintf(&b, " %d bytes", *n.Size)
	}
	fmt.Fprintf(&b,
		" acl %d czxid %s mzxid %s pzxid %s mtime %s version %d cversion %d aversion %d",
		n.ACLID, n.Czxid, n.Mzxid, n.Pzxid, time.UnixMilli(int64(n.Mtime)).UTC().Format(timeLayout),
		n.Version, n.Cversion, n.Aversion)
	if n.Owner != "" {
		fmt.Fprintf(&b, " owner %s", n.Owner)
	}
	b.WriteByte('\n')
	_, err := io.WriteString(w, b.String())
	return err
}

// ownerString describes the meaning of an ephemeralOwner (docs/protocol/client.md#node-types).
func ownerString(o proto.SessionID) string {
	switch {
	case o == proto.ContainerOwner:
		return "container"
	case o&proto.TTLOwnerPrefix == proto.TTLOwnerPrefix:
		return fmt.Sprintf("ttl:%v",
			time.Duration(o&proto.SessionID(proto.MaxTTL))*time.Millisecond)
	}
	return o.String()
}

func (d *snapshotDumper) tail(t storage.SnapshotTail) error {
	var v tailEntry
	if t.HasDigest {
		v.DigestZxid, v.DigestVersion = t.DigestZxid.String(), t.DigestVersion
		v.Digest = fmt.Sprintf("%#x", t.Digest)
	}
	if t.HasLastZxid {
		v.LastZxid = t.LastZxid.String()
	}
	if d.json != nil {
		return d.json.Encode(v)
	}
	if t.HasDigest {
		_, err := fmt.Fprintf(d.w, "digest %s version %d at %s\n",
			v.Digest, v.DigestVersion, v.DigestZxid)
		if err != nil {
			return err
		}
	}
	if t.HasLastZxid {
		_, err := fmt.Fprintf(d.w, "last zxid %s\n", v.LastZxid)
		return err
	}
	return nil
}
