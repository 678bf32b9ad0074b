package migrate

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"

	"zebu/internal/client"
	"zebu/internal/tool/connect"
	"zebu/internal/tool/ui"
	"zebu/proto"
)

// The ensemble's lock follows ZooKeeper's recipe: each run creates an ephemeral sequential node,
// and the lowest number holds the lock. The name of a node also has the id of the run's server.
const (
	lockParent = "/zookeeper"
	lockPrefix = "migrating-"
)

var lockName = regexp.MustCompile(`^` + lockPrefix + `(\d+)-(\d{10})$`)

// lockEnsemble keeps other machines from stopping their servers. The caller must call unlock even
// after an error. If the ensemble forbids the lock, that is only a note.
func (j *job) lockEnsemble(ctx context.Context, p *plan) (unlock func(), _ error) {
	c, err := p.load()
	if err != nil || isAlone(c) || c.Quorum.Observer {
		return func() {}, err
	}
	t, err := j.target(p, c)
	if err != nil {
		return func() {}, err
	}
	id := c.Quorum.ServerID
	others := j.newMembers(c, j.status(ctx, t)).otherAddresses(id)
	if len(others) == 0 {
		return func() {}, errors.New("cannot lock the ensemble: no other member serves")
	}
	unlock, err = j.takeLock(ctx, t, others, id)
	switch {
	case isForbidden(err):
		note := fmt.Sprintf("The ensemble allows this command no lock in %s (%v). Make sure that "+
			"no other machine runs 'zebu migrate' until it has ended", lockParent, err)
		j.print(ui.Object{"note": note}, note+".\n")
	case err != nil:
		return unlock, fmt.Errorf("cannot lock the ensemble: %w", err)
	}
	return unlock, nil
}

// isForbidden reports whether ACLs or settings have caused an error, so that a retry cannot help.
func isForbidden(err error) bool {
	return errors.Is(err, proto.ErrNoAuth) ||
		errors.Is(err, proto.ErrSessionClosedRequireSASL) ||
		errors.Is(err, proto.ErrEphemeralOnLocalSession)
}

// otherAddresses returns the client ports of the members that serve, except for the server own.
func (m members) otherAddresses(own proto.ServerID) (addrs []string) {
	for i := range m {
		if s := &m[i]; serves(s) && s.ID != nil && proto.ServerID(*s.ID) != own {
			addrs = append(addrs, s.Address)
		}
	}
	return addrs
}

// takeLock takes the lock for the server id, in a session with one of addrs. It does not wait for
// another holder. The caller must call unlock even after an error.
func takeLock(
	ctx context.Context, t *connect.Target, addrs []string, id proto.ServerID,
) (unlock func(), _ error) {
	session, err := t.Connect(ctx, addrs...)
	if err != nil {
		return func() {}, err
	}
	limited, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	own, _, err := session.Create(limited, client.Create{
		Path: fmt.Sprintf("%s/%s%d-", lockParent, lockPrefix, id),
		ACL:  client.OpenACL(),
		Mode: proto.EphemeralSequential,
	})
	if err == nil {
		err = checkFirst(limited, session, own)
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
		defer cancel()
		if own != "" {
			_ = session.Connected(ctx) // an election may have closed the connection
		}
		_ = session.Close(ctx) // otherwise the session expires
	}, err
}

// checkFirst returns an error if another server has an earlier node than the one at ownPath.
// Earlier nodes of the same server are from killed runs, because a machine has one run at a time.
// It deletes them, so that the next machine need not wait for their sessions to expire.
func checkFirst(ctx context.Context, session *client.Client, ownPath string) error {
	ownID, ownNumber := parseLockName(path.Base(ownPath))
	names, _, err := session.Children(ctx, lockParent, false)
	for _, name := range names {
		switch id, number := parseLockName(name); {
		case id == "", number >= ownNumber:
		case id == ownID:
			_ = session.Delete(ctx, client.Join(lockParent, name), client.AnyVersion)
		default:
			err = fmt.Errorf("'zebu migrate' is running for server %s: try again when it has "+
				"ended. If it was killed, its node %s/%s expires, usually within 30 seconds",
				id, lockParent, name)
		}
	}
	return err
}

// parseLockName returns empty strings for the name of any other node.
func parseLockName(name string) (id, number string) {
	if m := lockName.FindStringSubmatch(name); m != nil {
		return m[1], m[2]
	}
	return "", ""
}
