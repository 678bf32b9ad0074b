package console

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"zebu/internal/client"
	"zebu/internal/text/nodename"
	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

var errPath = fail(http.StatusBadRequest, "Expected a valid path like /app/config. Names cannot "+
	"be empty, . or .., or contain control characters or most emoji.")

// znodeEntry is a znode in a list. One that the user may not read has only a path.
type znodeEntry struct {
	Path      string `json:"path"`
	Denied    bool   `json:"denied,omitempty"`
	Ephemeral bool   `json:"ephemeral,omitempty"`
	Children  int32  `json:"children"`
	Size      int32  `json:"size"`
}

func entryOf(path string, st proto.Stat, isReadable bool) znodeEntry {
	if !isReadable {
		return znodeEntry{Path: path, Denied: true}
	}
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
	if short := c.shortList(r, in.Path); short != nil && in.After == "" {
		return page[znodeEntry]{Items: short}, nil
	}
	sub, err := c.subtree(r, in.Path)
	if err != nil {
		return nil, err
	}
	first := pageBuilder[znodeEntry]{compare: byPath, size: pathSize}
	for n := range sub.Children {
		if path := client.Join(in.Path, n.Name()); nodename.Compare(path, in.After) > 0 {
			first.add(entryOf(path, sub.Stat(n), sub.Readable(n)))
		}
	}
	return first.page(), nil
}

// shortList returns the children of a readable znode if they fit on a page, and otherwise nil. The
// page polls such lists, and an image for each poll would slow down the writes after it.
func (c *console) shortList(r *request, path string) (list []znodeEntry) {
	if !znode.ValidatePath(path) {
		return nil
	}
	c.Server.ReadState(func(rep *replica.Replica) {
		tree, size := rep.Tree(), 0
		readable := func(n *znode.Node) bool { return tree.Permits(tree.ACL(n), proto.PermRead, r.ids) }
		parent := tree.Lookup(path)
		if parent == nil || !readable(parent) {
			return
		}
		list = []znodeEntry{}
		for n := range tree.Children(parent) {
			size += len(path) + len(n.Name())
			if len(list) == pageSize || size > pageBytes {
				list = nil
				return
			}
			var st proto.Stat
			tree.Stat(n, &st)
			list = append(list, entryOf(client.Join(path, n.Name()), st, readable(n)))
		}
	})
	slices.SortFunc(list, byPath)
	return list
}

var ipAndPort = regexp.MustCompile(`^\d+(\.\d+){3}:\d+$`)

// wholeAddress returns a filter for what contains a text. If that is IP:PORT, the filter rejects
// longer addresses, such as 110.0.0.7:80 for 10.0.0.7:80.
func wholeAddress(text string) func(string) bool {
	if !ipAndPort.MatchString(text) {
		return func(string) bool { return true }
	}
	// The address may be part of an encoded URL.
	address := strings.Replace(regexp.QuoteMeta(text), ":", "(:|%3A)", 1)
	return regexp.MustCompile(`(^|\D|%\w\w)` + address + `($|\D)`).MatchString
}

// searchZnodes returns the znodes whose path or data contains Text and that sort after After. It
// also counts the znodes whose data and descendants it could not search.
func (c *console) searchZnodes(r *request, in *struct{ Text, After string }) (any, error) {
	sub, err := c.subtree(r, "/")
	if err != nil {
		return nil, err
	}
	first, text := pageBuilder[znodeEntry]{compare: byPath, size: pathSize}, []byte(in.Text)
	matches, isWhole, denied := nodename.Matcher(in.Text), wholeAddress(in.Text), 0
	for path, n := range sub.Descendants {
		if err := r.ctx.Err(); err != nil {
			return nil, err
		}
		isReadable := sub.Readable(n)
		if !isReadable {
			denied++
		}
		found := (matches(path) && isWhole(path)) ||
			(isReadable && bytes.Contains(n.Data(), text) && isWhole(string(n.Data())))
		if found && nodename.Compare(path, in.After) > 0 && first.wants(znodeEntry{Path: path}) {
			first.add(entryOf(strings.Clone(path), sub.Stat(n), isReadable))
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
