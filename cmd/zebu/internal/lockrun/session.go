package lockrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/proto"
	"zebu/recipes"
)

// open returns a client of the recipes for all members of the target's ensemble.
func open(ctx context.Context, o Options) (*recipes.Client, error) {
	t := o.Target
	var addrs, failures []string
	for _, m := range t.FindClientPorts(ctx) {
		if m.Client != "" {
			addrs = append(addrs, m.Client)
		}
		if reason := cmp.Or(m.Failure, m.NoClient); reason != "" {
			failures = append(failures, m.Name()+": "+reason)
		}
	}
	// This first session also checks the credentials.
	session, err := t.Connect(ctx, addrs...)
	if err != nil {
		if errors.Is(err, proto.ErrAuthFailed) {
			return nil, fmt.Errorf("check the credentials: %w", err)
		}
		if len(failures) == 0 {
			failures = []string{connect.FailureReason(err, t.Timeout)}
		}
		if t.Hint != "" {
			failures = append(failures, t.Hint)
		}
		return nil, fmt.Errorf("cannot open a session: %s", strings.Join(failures, "; "))
	}
	limited, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	acl, err := chooseACL(limited, session, o.Path)
	_ = session.Close(limited) // otherwise it expires
	if err != nil {
		return nil, err
	}
	return recipes.Connect(addrs, recipes.Options{
		SessionTimeout: o.SessionTimeout,
		ACL:            acl,
		HostProvider:   &hostNames{},
		Logger:         recipesLogger{},
		Dial: func(network, addr string, _ time.Duration) (net.Conn, error) {
			limit := min(t.Timeout, o.SessionTimeout/3) // the rest is for other members
			dialing, cancel := context.WithTimeout(context.Background(), limit)
			defer cancel()
			conn, err := t.Dial(dialing, network, addr)
			if err != nil {
				return nil, err
			}
			return &loginConn{Conn: conn, target: t, addr: addr}, nil
		},
	})
}

// chooseACL returns the ACL for a lock, from the nearest existing znode at or above dir other than
// the root.
func chooseACL(ctx context.Context, session *client.Client, dir string) ([]zk.ACL, error) {
	for ; dir != "/"; dir = path.Dir(dir) {
		acl, _, err := session.ACL(ctx, dir)
		switch {
		case errors.Is(err, proto.ErrNoNode):
			continue
		case errors.Is(err, proto.ErrNoAuth):
			return nil, fmt.Errorf("permission denied for %s: specify an identity that its ACL "+
				"admits, with --auth or --cert", dir)
		case err != nil:
			return nil, fmt.Errorf("read the ACL of %s: %w", dir, err)
		}
		return copyACL(dir, acl, func() bool {
			older, err := session.OlderVoters(ctx)
			return err == nil && older == ""
		})
	}
	return nil, nil
}

// copyACL returns the ACL of dir if that is protected, and otherwise nil. It leaves the copying to
// the server only if the ACL is masked, and all voters obey the marker. Apache ZooKeeper does not.
func copyACL(dir string, acl []proto.ACL, allInherit func() bool) ([]zk.ACL, error) {
	switch {
	case !proto.IsProtected(acl), client.IsMasked(acl) && proto.Inherits(acl) && allInherit():
		return nil, nil
	case client.IsMasked(acl):
		return nil, fmt.Errorf("cannot copy the ACL of %s to the lock: use an identity with "+
			"ADMIN permission there, or add 'inherit' to that ACL if all voters support it", dir)
	}
	var copied []zk.ACL
	for _, e := range acl {
		copied = append(copied, zk.ACL{Perms: e.Perms, Scheme: e.ID.Scheme, ID: e.ID.ID})
	}
	return copied, nil
}

// recipesLogger prints the messages of the recipes, but not those of go-zookeeper.
type recipesLogger struct{}

// Printf implements zk.Logger.
func (recipesLogger) Printf(format string, args ...any) {
	if format, ok := strings.CutPrefix(format, "recipes: "); ok {
		messages.Printf(format, args...)
	}
}

// hostNames is a zk.HostProvider that does not resolve names, because TLS and Kerberos need them.
// go-zookeeper uses it from one goroutine at a time.
type hostNames struct {
	servers     []string
	next, tried int
}

// Init implements zk.HostProvider.
func (h *hostNames) Init(servers []string) error {
	h.servers, h.next = servers, rand.IntN(len(servers))
	return nil
}

// Len implements zk.HostProvider.
func (h *hostNames) Len() int { return len(h.servers) }

// Next implements zk.HostProvider. After all servers have failed, it makes go-zookeeper pause.
func (h *hostNames) Next() (server string, retryStart bool) {
	retryStart = h.tried > 0 && h.tried%len(h.servers) == 0
	h.next, h.tried = (h.next+1)%len(h.servers), h.tried+1
	return h.servers[h.next], retryStart
}

// Connected implements zk.HostProvider.
func (h *hostNames) Connected() { h.tried = 0 }
