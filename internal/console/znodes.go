package console

import (
	"bytes"
	"net/http"
	"strings"

	"zebu/internal/client"
	"zebu/internal/sys/nodename"
	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

var errPath = fail(http.StatusBadRequest, "Expected a valid path like /app/config.")

// znodeEntry is a znode in a list. One that the user may not read has only a path.
type znodeEntry struct {
	Path      string `json:"path"`
	Denied    bool   `json:"denied,omitempty"`
	Ephemeral bool   `json:"ephemeral,omitempty"`
	Children  int32  `json:"children"`
	Size      int32  `json:"size"`
}

func entryOf(sub *znode.Subtree, path string, n *znode.Node) znodeEntry {
	if !sub.Readable(n) {
		return znodeEntry{Path: path, Denied: true}
	}
	st := sub.Stat(n)
	return znodeEntry{path, false, st.EphemeralOwner != 0, st.NumChildren, st.DataLength}
}

func byPath(a, b znodeEntry) int { return nodename.Compare(a.Path, b.Path) }

func pathSize(e znodeEntry) int { return len(e.Path) }

// subtree returns the image at a path that the user may read.
func (c *console) subtree(r *request, path string) (*znode.Subtree, error) {
	if !znode.ValidatePath(path) {
		return nil, errPath
	}
	sub, err := c.Server.Subtree(path, r.ids)
	if err == nil && !sub.Readable(sub.Top()) {
		return nil, proto.ErrNoAuth
	}
	return sub, err
}

// listZnodes returns the children of Path whose paths sort after After.
func (c *console) listZnodes(r *request, in *struct{ Path, After string }) (any, error) {
	sub, err := c.subtree(r, in.Path)
	if err != nil {
		return nil, err
	}
	first := pageBuilder[znodeEntry]{compare: byPath, size: pathSize}
	for n := range sub.Children {
		if path := client.Join(in.Path, n.Name()); nodename.Compare(path, in.After) > 0 {
			first.add(entryOf(sub, path, n))
		}
	}
	return first.page(), nil
}

// searchZnodes returns the znodes whose path or data contains Text and that sort after After. It
// also counts the znodes whose data and descendants it could not search.
func (c *console) searchZnodes(r *request, in *struct{ Text, After string }) (any, error) {
	sub, err := c.subtree(r, "/")
	if err != nil {
		return nil, err
	}
	first, text := pageBuilder[znodeEntry]{compare: byPath, size: pathSize}, []byte(in.Text)
	matches, denied := nodename.Matcher(in.Text), 0
	for path, n := range sub.Descendants {
		if err := r.ctx.Err(); err != nil {
			return nil, err
		}
		isReadable := sub.Readable(n)
		if !isReadable {
			denied++
		}
		found := matches(path) || (isReadable && bytes.Contains(n.Data(), text))
		if found && nodename.Compare(path, in.After) > 0 && first.wants(znodeEntry{Path: path}) {
			first.add(entryOf(sub, strings.Clone(path), n))
		}
	}
	return struct {
		page[znodeEntry]
		Unsearched int `json:"unsearched,omitempty"`
	}{first.page(), denied}, nil
}

type znodeDetails struct {
	Data       []byte            `json:"data"`
	Version    int32             `json:"version"`
	Children   int32             `json:"children"`
	Czxid      string            `json:"czxid"`
	Mzxid      string            `json:"mzxid"`
	Ctime      proto.Millis      `json:"ctime"`
	Mtime      proto.Millis      `json:"mtime"`
	Owner      string            `json:"owner,omitempty"`
	ACL        []aclEntry        `json:"acl,omitempty"`
	ACLVersion int32             `json:"aclVersion"`
	Pzxid      string            `json:"pzxid"`
	Watches    *page[watchEntry] `json:"watches,omitempty"` // only for administrators
}

type aclEntry struct {
	Scheme string `json:"scheme"`
	ID     string `json:"id"`
	Perms  int32  `json:"perms"`
}

// getZnode describes a znode. It omits the data if its mzxid is Known.
func (c *console) getZnode(r *request, in *struct{ Path, Known string }) (_ any, err error) {
	if !znode.ValidatePath(in.Path) {
		return nil, errPath
	}
	var d *znodeDetails
	seesSessions := c.admitToSessions(r) == nil
	c.Server.ReadState(func(rep *replica.Replica) {
		d, err = describeZnode(rep, in.Path, r.ids)
		if err == nil && seesSessions {
			d.Watches = new(describeWatches(rep, rep.Watches().OnPath(in.Path, pageSize+1)))
		}
	})
	if err == nil && d.Mzxid == in.Known {
		d.Data = nil
	}
	return d, err
}

func describeZnode(rep *replica.Replica, path string, ids []proto.ID) (*znodeDetails, error) {
	tree := rep.Tree()
	n := tree.Lookup(path)
	if n == nil {
		return nil, proto.ErrNoNode
	}
	if !tree.Permits(tree.ACL(n), proto.PermRead, ids) {
		return nil, proto.ErrNoAuth
	}
	var st proto.Stat
	tree.Stat(n, &st)
	d := &znodeDetails{
		Data:       n.Data(),
		Version:    st.Version,
		Children:   st.NumChildren,
		Czxid:      st.Czxid.String(),
		Mzxid:      st.Mzxid.String(),
		ACLVersion: st.Aversion,
		Pzxid:      st.Pzxid.String(),
		Ctime:      st.Ctime,
		Mtime:      st.Mtime,
	}
	if st.EphemeralOwner != 0 {
		d.Owner = st.EphemeralOwner.String()
	}
	for _, a := range znode.MaskACL(nil, tree.ACL(n)) { // the page never needs password hashes
		d.ACL = append(d.ACL, aclEntry{a.ID.Scheme, a.ID.ID, a.Perms})
	}
	return d, nil
}
