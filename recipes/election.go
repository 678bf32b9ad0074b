package recipes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/go-zookeeper/zk"
)

const curatorLatch = "latch-"

// ElectionOptions configure an election. The zero value selects the layout of Curator's
// LeaderLatch.
type ElectionOptions struct {
	Layout Layout
	// ID is what other clients see as the leader's name.
	ID string
}

// Election chooses one leader at a time among its candidates, in the order in which they joined. It
// is compatible with Curator's LeaderLatch, or in the layout [Kazoo] with kazoo's Election. It also
// counts the candidates of a Curator LeaderSelector in the same directory, but a LeaderSelector
// does not count those of this type.
//
// The guarantees are those of [Mutex]. At most one candidate's node is the first on the server. A
// leader without a connection learns within the session timeout that its term is over. Unless its
// process is suspended, it stops before another leader starts. Operations that must not be executed
// late should carry the token of the term.
//
// When the session expires, the term ends. [Election.Run] then joins the election again. After
// [Election.Campaign], the caller has to.
type Election struct {
	waitQueue waitQueue
	id        string
}

// NewElection returns the election at a path.
func NewElection(c *Client, dir string, o ElectionOptions) *Election {
	q := waitQueue{
		c:       c,
		dir:     path.Clean(dir),
		layout:  o.Layout,
		marker:  curatorLatch,
		markers: []string{curatorLatch, curatorLock, kazooLock},
		data:    []byte(o.ID),
	}
	if o.Layout == Kazoo {
		q.marker = kazooLock
	}
	return &Election{waitQueue: q, id: o.ID}
}

// Campaign joins the election and waits until the caller leads. To resign, release the lease.
func (e *Election) Campaign(ctx context.Context) (*Lease, error) {
	p, err := e.waitQueue.acquire(ctx, false)
	if err != nil {
		return nil, fmt.Errorf("join the election %s: %w", e.waitQueue.dir, err)
	}
	return e.waitQueue.c.newLease(ctx, p, nil), nil
}

// Run joins the election and calls lead for each term. The context of lead ends with the term or
// with ctx, and token is the fencing token of the term. Run resigns when lead returns. If the term
// was lost by then, Run joins the election again. Otherwise it returns the result of lead.
//
// If lead does not return when its context ends, this client does not join again, but others can
// still lead.
func (e *Election) Run(
	ctx context.Context, lead func(ctx context.Context, token int64) error,
) error {
	for {
		term, err := e.Campaign(ctx)
		if err != nil {
			return err
		}
		within, cancel := context.WithCancelCause(term.Context())
		stop := context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })
		err = lead(within, term.Token())
		stop()
		cancel(ErrReleased)
		resigned := term.Release(ctx)
		if ctx.Err() != nil {
			if err == nil {
				err = context.Cause(ctx)
			}
			return err
		}
		if !errors.Is(resigned, ErrLost) {
			return err
		}
	}
}

// Leader describes a leader or a candidate.
type Leader struct {
	ID    string // from [ElectionOptions], or what Curator or kazoo has written
	Token int64  // fencing token of the term; 0 if there is no leader
}

// contenders returns the nodes whose order is known. It fails if there are only others.
func (e *Election) contenders(ctx context.Context) ([]contender, error) {
	all, err := e.waitQueue.contenders(ctx)
	known := slices.DeleteFunc(slices.Clone(all), func(c contender) bool { return isPastEnd(c.seq) })
	if len(known) == 0 && len(all) > 0 {
		return nil, errSequenceEnd
	}
	return known, err
}

// Candidates returns all candidates, the leader first.
func (e *Election) Candidates(ctx context.Context) ([]Leader, error) {
	contenders, err := e.contenders(ctx)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(contenders))
	for i, p := range contenders {
		names[i] = p.name
	}
	nodes, err := e.waitQueue.c.getAll(ctx, e.waitQueue.dir, names)
	var all []Leader
	for _, n := range nodes {
		all = append(all, Leader{string(n.Data), n.Stat.Czxid})
	}
	return all, err
}

// Observe calls f with the current leader, and again after each change. It returns when ctx ends or
// f returns an error. It may skip short terms. The leader may have changed again before f is
// called, so use the token to decide about actions.
func (e *Election) Observe(ctx context.Context, f func(Leader) error) error {
	last := int64(-1)
	for {
		now, changed, err := e.watchLeader(ctx)
		if err != nil {
			return fmt.Errorf("observe %s: %w", e.waitQueue.dir, err)
		}
		if now.Token != last {
			last = now.Token
			if err := f(now); err != nil {
				return err
			}
		}
		if err := e.waitQueue.c.await(ctx, changed); err != nil {
			return err
		}
	}
}

// watchLeader returns the leader and a channel that is closed when its node changes. Without a
// leader, the channel is closed when there may be one.
func (e *Election) watchLeader(ctx context.Context) (Leader, <-chan struct{}, error) {
	c := e.waitQueue.c
	for {
		contenders, err := e.contenders(ctx)
		if err != nil {
			return Leader{}, nil, err
		}
		if len(contenders) > 0 {
			w, err := c.watchNode(ctx, contenders[0].path())
			if errors.Is(err, zk.ErrNoNode) {
				continue
			}
			if err != nil {
				return Leader{}, nil, err
			}
			return Leader{string(w.value.data), w.value.stat.Czxid}, w.triggered, nil
		}
		w, err := c.watchChildren(ctx, e.waitQueue.dir)
		if errors.Is(err, zk.ErrNoNode) {
			w, err := c.watchExists(ctx, e.waitQueue.dir)
			if err != nil {
				return Leader{}, nil, err
			}
			if w.value == nil {
				return Leader{}, w.triggered, nil
			}
			continue
		}
		if err != nil {
			return Leader{}, nil, err
		}
		isCandidate := func(name string) bool {
			_, ok := e.waitQueue.parse(name)
			return ok
		}
		if !slices.ContainsFunc(w.value, isCandidate) {
			return Leader{}, w.triggered, nil
		}
	}
}
