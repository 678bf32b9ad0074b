package treecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"google.golang.org/grpc"

	"zebu/internal/client"
	"zebu/proto"
)

// Location is one end of a copy.
type Location struct {
	Etcd    bool
	Servers []string // host:port
	// Root is a path. For etcd it is a prefix without the slash that separates it from the rest of
	// the key; "" stands for all keys.
	Root     string
	User     string // etcd only
	Password string
	TLS      *TLS // nil for plain text
	// Dial opens the connections to ZooKeeper. If it is nil, TLS decides how.
	Dial client.DialFunc
	// Login, if set, authenticates the connections to ZooKeeper with SASL.
	Login client.Login
	// Conn is an open connection to etcd. It replaces Servers, User and TLS.
	Conn *grpc.ClientConn
}

// ParseLocation parses the address of one end. It accepts
//
//	zk://host:port,host:port/path
//	host:port,host:port/path
//	zks://host:port,host:port/path
//	etcd://[user:password@]host:port,host:port/prefix
//	etcds://[user:password@]host:port,host:port/prefix
//
// The schemes zks and etcds use TLS and trust the authorities of the system. If the keys in etcd do
// not begin with a slash, write ?prefix=KEY instead of /prefix. Errors do not contain the password.
func ParseLocation(s string) (Location, error) {
	l, err := parseLocation(s)
	redacted := redactPassword(s)
	if err == nil || redacted == s {
		return l, err
	}
	// Errors quote parts of the address, so return the error for the redacted one.
	if _, err := parseLocation(redacted); err != nil {
		return Location{}, err
	}
	return Location{}, fmt.Errorf("%q: expected a percent-encoded password", redacted)
}

// redactPassword replaces the text between the first colon after the scheme and the last @.
func redactPassword(s string) string {
	colon := strings.IndexByte(s, ':')
	if colon >= 0 && strings.HasPrefix(s[colon:], "://") {
		next := strings.IndexByte(s[colon+1:], ':')
		if next < 0 {
			return s
		}
		colon += 1 + next
	}
	at := strings.LastIndexByte(s, '@')
	if colon < 0 || at < colon {
		return s
	}
	return s[:colon] + ":xxxxx" + s[at:]
}

func parseLocation(s string) (Location, error) {
	scheme, rest, given := strings.Cut(s, "://")
	if !given {
		scheme, rest = "zk", s
	}
	switch scheme {
	case "zk", "zks":
		servers, root, err := client.ParseServers(rest)
		if root == "" {
			root = "/"
		}
		l := Location{Servers: servers, Root: root}
		if scheme == "zks" {
			l.TLS = &TLS{}
		}
		return l, err
	case "etcd":
		return parseEtcd(Location{Etcd: true}, s, rest)
	case "etcds":
		return parseEtcd(Location{Etcd: true, TLS: &TLS{}}, s, rest)
	}
	return Location{}, fmt.Errorf("%q: expected zk://, zks://, etcd:// or etcds://", s)
}

func parseEtcd(l Location, s, rest string) (Location, error) {
	hosts, prefix := rest, ""
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		hosts, prefix = rest[:i], rest[i:]
	}
	if key, query := strings.CutPrefix(prefix, "?prefix="); query {
		prefix = key
	} else if strings.HasPrefix(prefix, "?") {
		return l, fmt.Errorf("%q: expected ?prefix=", s)
	}
	l.Root = strings.TrimSuffix(prefix, "/")
	if i := strings.LastIndexByte(hosts, '@'); i >= 0 {
		user, password, _ := strings.Cut(hosts[:i], ":")
		var err, perr error
		l.User, err = url.PathUnescape(user)
		l.Password, perr = url.PathUnescape(password)
		if err = errors.Join(err, perr); err != nil {
			return l, fmt.Errorf("etcd user and password: %w", err)
		}
		hosts = hosts[i+1:]
	}
	for h := range strings.SplitSeq(hosts, ",") {
		h = strings.TrimSpace(h)
		if h == "" {
			continue
		}
		if !strings.Contains(strings.TrimLeft(h[strings.LastIndexByte(h, ']')+1:], " "), ":") {
			h += ":2379"
		}
		l.Servers = append(l.Servers, h)
	}
	if len(l.Servers) == 0 {
		return l, fmt.Errorf("%q: expected at least one server", s)
	}
	return l, nil
}

// String formats l without its user and password.
func (l Location) String() string {
	scheme := "zk"
	if l.Etcd {
		scheme = "etcd"
	}
	if l.TLS != nil {
		scheme += "s"
	}
	root := l.Root
	if l.Etcd && root != "" && root[0] != '/' {
		root = "?prefix=" + root
	}
	return scheme + "://" + strings.Join(l.Servers, ",") + root
}

// abs returns the absolute form of a relative path. For etcd too, it begins with a slash.
func (l Location) abs(path string) string { return join("/"+strings.TrimPrefix(l.Root, "/"), path) }

// node is the state of a path at one end.
type node struct {
	data      []byte // nil for null
	acl       []proto.ACL
	children  []string
	ephemeral bool // a key of etcd is ephemeral if it has a lease
	noKey     bool // an etcd path without a key of its own, but with keys below it

	// Only a [Tree] has a parent that is merely implied, or an ACL that is only for a creation.
	implied, defaultACL bool

	version, aclVersion int32            // only ZooKeeper has them
	czxid               proto.Zxid       // likewise
	counter             int32            // see source.counter
	revision            int64            // only etcd has it
	mode                proto.CreateMode // only a saved state shows containers and TTL nodes
	ttl                 int64
}

// kind is the kind of a change.
type kind int

const (
	create kind = iota // replaces an existing node
	setData
	setACL
	remove // a node with children is not removed, but counted as kept
)

// change is a write to the destination. Its path is relative to the root.
type change struct {
	kind    kind
	path    string
	data    []byte
	acl     []proto.ACL
	keepACL bool // create does not change the ACL of a node that exists already
	mode    proto.CreateMode
	ttl     int64
	// inherited says that acl is the parent's, and not the source's.
	inherited bool
	// version is that of the data or the ACL when the node was compared, and revision that of the
	// key, or 0 if it did not exist. czxid, unless it is 0, tells the node from a later one with
	// the same name. Only a guarded store checks them.
	czxid      proto.Zxid
	version    int32
	revision   int64
	protection *change // a setACL that must succeed before this setData
	continued  bool    // the next change of a [Plan] is for the same node
}

// compareChanges orders writes before removals. Parents are written first, and removed last.
func compareChanges(a, b change) int {
	depth := func(path string) int { return strings.Count(strings.TrimSuffix(path, "/"), "/") }
	order := cmp.Or(cmp.Compare(depth(a.path), depth(b.path)), cmp.Compare(a.path, b.path))
	switch {
	case a.kind == remove && b.kind == remove:
		return -order
	case a.kind == remove, b.kind == remove:
		return cmp.Compare(a.kind, b.kind)
	}
	return order
}

func (c *change) size() int {
	n := len(c.path) + len(c.data) + 64
	for _, a := range c.acl {
		n += 16 + len(a.ID.Scheme) + len(a.ID.ID)
	}
	return n
}

// creation returns the change that creates a node like n.
func creation(path string, n *node, acl []proto.ACL) change {
	return change{kind: create, path: path, data: n.data, acl: acl, mode: n.mode, ttl: n.ttl}
}

// outcome receives the result of a change: nil, or a *nodeError. An error from it ends the write.
type outcome func(*change, error) error

// report passes the result of a change to f, unless it is an error that ends the copy.
func (f outcome) report(ch *change, err error) error {
	if err != nil && !isNodeError(err) {
		return err
	}
	return f(ch, err)
}

// source is a tree that can be read. Paths are relative to its root, which is "/". Methods may be
// called concurrently. They retry for as long as Options.Patience allows. Any error except a
// *nodeError ends the copy.
type source interface {
	// begin prepares a pass. Reads that follow see at least every write that was acknowledged
	// before the call. It returns the number of nodes, or -1 if that is unknown.
	begin(ctx context.Context) (total int, err error)
	// read returns nil if the node does not exist. Errors that concern only this node are
	// *nodeError.
	read(ctx context.Context, path string, acl bool) (*node, error)
	// counter returns the number that the next sequential child of a node gets, or 0 if there are
	// no such numbers. The path is absolute.
	counter(ctx context.Context, abs string) (int32, error)
	// reserved reports whether a path belongs to the server itself.
	reserved(path string) bool
	close()
}

// store is a tree in a running cluster.
type store interface {
	source
	// prepare creates the missing nodes above the root.
	prepare(ctx context.Context) error
	// write makes changes in the given order. It must not be called concurrently.
	write(ctx context.Context, changes []change, done outcome) error
	// accepts reports whether a node can be written at a path.
	accepts(path string) bool
	// watch reports changed paths to f until ctx ends or the store is closed.
	watch(ctx context.Context, f *changeQueue) error
	// flush waits until watch has reported all writes that were acknowledged before the call.
	flush(ctx context.Context) error
	// check returns an error if the cluster does not respond, or has gone back in time.
	check(ctx context.Context) error
}

// nodeError is an error that concerns only one node.
type nodeError struct{ error }

func (e *nodeError) Unwrap() error { return e.error }

func isNodeError(err error) bool { return errors.As(err, new(*nodeError)) }

// errNotEmpty reports that a node was not removed, because it has children.
var errNotEmpty = fmt.Errorf("it has children that the source does not have: %w", proto.ErrNotEmpty)

// join returns the absolute path for a path relative to root.
func join(root, path string) string {
	if path == "/" {
		return root
	}
	return strings.TrimSuffix(root, "/") + path
}

// relative is the inverse of join. It returns false if path is not root or below it.
func relative(root, path string) (string, bool) {
	if path == root {
		return "/", true
	}
	if root == "/" {
		return path, true
	}
	rest, ok := strings.CutPrefix(path, root)
	return rest, ok && rest[0] == '/'
}

func lastName(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// parent returns the parent of a relative path.
func parent(path string) string {
	return path[:max(1, strings.LastIndexByte(path, '/'))]
}
