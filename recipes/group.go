package recipes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"

	"github.com/go-zookeeper/zk"
)

// Group is a set of members. Each has an ephemeral node, named by its id, that contains its data.
// This is the layout of Curator's GroupMember, and `ls` shows it.
//
// A client whose session has expired is not a member. It joins again by itself as soon as it has a
// new session. A listed member may have failed up to a session timeout ago.
type Group struct {
	c   *Client
	dir string
}

// NewGroup returns the group at a path.
func NewGroup(c *Client, dir string) *Group { return &Group{c, path.Clean(dir)} }

// Member is a membership in a [Group].
type Member struct{ p *ephemeralNode }

// Join makes the caller a member until it leaves or its client is closed. It returns when the
// caller is a member. If another session has a member with the same id, Join waits until that is
// gone. After a restart, that is usually the previous process.
func (g *Group) Join(ctx context.Context, id string, data []byte) (*Member, error) {
	p := g.c.keepNode(path.Join(g.dir, id), data)
	if err := p.awaitCreated(ctx); err != nil {
		return nil, fmt.Errorf("join %s: %w", g.dir, err)
	}
	return &Member{p}, nil
}

// Update changes the member's data in the background. If the data is too large for the servers, the
// member keeps its old data, and [Options.Logger] gets the error.
func (m *Member) Update(data []byte) { m.p.update(data) }

// Leave ends the membership.
func (m *Member) Leave(ctx context.Context) error { return m.p.close(ctx) }

// Members returns the members' data by id, as one server currently has it. It omits those that
// leave during the call.
func (g *Group) Members(ctx context.Context) (map[string][]byte, error) {
	names, err := g.c.children(ctx, g.dir)
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return nil, fmt.Errorf("members of %s: %w", g.dir, err)
	}
	nodes, err := g.c.getAll(ctx, g.dir, names)
	if err != nil {
		return nil, fmt.Errorf("members of %s: %w", g.dir, err)
	}
	members := make(map[string][]byte, len(nodes))
	for _, n := range nodes {
		members[path.Base(n.Path)] = n.Data
	}
	return members, nil
}

// Watch calls f with the members, and again whenever they change. Each call has all members of one
// moment, so there is none while new members keep leaving before their first read. Watch returns
// when ctx ends, or if the server rejects a read of the directory, or any read for the first call.
// Later calls omit members that the client may not read.
func (g *Group) Watch(ctx context.Context, f func(members map[string][]byte)) error {
	members := map[string][]byte{}
	latest := make(chan map[string][]byte, 1)
	update := func(changes []Change) {
		for _, c := range changes {
			members[path.Base(c.Node.Path)] = c.Node.Data
			if c.Type == Removed {
				delete(members, path.Base(c.Node.Path))
			}
		}
		select { // f has not kept up
		case <-latest:
		default:
		}
		latest <- maps.Clone(members)
	}
	rejected := make(chan error, 1)
	cache := newCache(g.c, g.dir, cacheOptions{depth: 1, onComplete: update, rejected: rejected})
	defer cache.Close()
	if err := cache.Ready(ctx); err != nil {
		return fmt.Errorf("members of %s: %w", g.dir, err)
	}
	for {
		select {
		case m := <-latest:
			f(m)
		case err := <-rejected:
			return fmt.Errorf("members of %s: %w", g.dir, err)
		case <-ctx.Done():
			return g.c.contextError(ctx)
		case <-g.c.done:
			return g.c.closeErr
		}
	}
}
