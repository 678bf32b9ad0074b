package migrate

import (
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/text/ui"
	"zebu/proto"
)

// The ensemble's lock follows ZooKeeper's recipe: each run creates an ephemeral sequential node,
// and the lowest number holds the lock. The name of a node also has the id of the run's server.
const (
	lockParent = proto.SystemPath
	lockPrefix = "migrating-"
)

var lockName = regexp.MustCompile(`^` + lockPrefix + `(\d+)-(\d{10})$`)

var errLockHeld = errors.New("'zebu migrate' is running")

// lock is the ensemble's lock.
type lock struct {
	check  func(context.Context) error // returns an error unless the lock is still held
	unlock func()
}

// noLock is for a run that goes on without the lock.
var noLock = lock{
	check:  func(context.Context) error { return nil },
	unlock: func() {},
}

// prepareStop takes the lock, and then calls recheck, which finds out whether the server may be
// voting and can be spared. A server that does not vote needs no lock. The caller must call unlock
// even after an error.
func (j *job) prepareStop(
	ctx context.Context, p *plan, recheck func() (mayVote bool, _ error),
) (lock, error) {
	l, lockErr := j.lockEnsemble(ctx, p)
	if isForbidden(lockErr) {
		l.unlock()
		if err := j.confirmWithoutLock(ctx, lockErr); err != nil {
			return noLock, err
		}
		l, lockErr = noLock, nil
	}
	mayVote, err := recheck()
	switch {
	case !mayVote:
		l.check = noLock.check
	case errors.Is(lockErr, errLockHeld), lockErr != nil && err == nil:
		// The holder may have stopped its server, so a missing quorum is no news.
		err = fmt.Errorf("cannot lock the ensemble: %w", lockErr)
	}
	return l, err
}

func (j *job) confirmWithoutLock(ctx context.Context, reason error) error {
	note := fmt.Sprintf("This command is not permitted to create its lock in %s (%v). If "+
		"credentials are required, use --auth or SASL. Otherwise make sure that no other host "+
		"runs 'zebu migrate' until this command finishes", lockParent, reason)
	j.print(ui.Object{"note": note}, note+".\n")
	return j.Confirm(ctx, "Continue without the lock?")
}

// lockEnsemble keeps other machines from stopping their servers.
func (j *job) lockEnsemble(ctx context.Context, p *plan) (lock, error) {
	c, err := p.load()
	if err != nil || isAlone(c) || c.Quorum.Observer {
		return noLock, err
	}
	t, err := j.target(p, c)
	if err != nil {
		return noLock, err
	}
	id := c.Quorum.ServerID
	others := j.newMembers(c, j.status(ctx, t)).otherAddresses(id)
	if len(others) == 0 {
		return noLock, errors.New("no other member is serving")
	}
	return j.takeLock(ctx, t, others, id)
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
) (lock, error) {
	session, err := t.Connect(ctx, addrs...)
	if err != nil {
		return noLock, err
	}
	limited, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	own, _, err := session.Create(limited, client.Create{
		Path: fmt.Sprintf("%s/%s%d-", lockParent, lockPrefix, id),
		ACL:  client.OpenACL(),
		Mode: proto.EphemeralSequential,
	})
	if err == nil {
		err = checkNoEarlierLock(limited, session, own)
	}
	check := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, t.Timeout)
		defer cancel()
		return checkLockHeld(ctx, session, own)
	}
	unlock := func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
		defer cancel()
		if own != "" {
			_ = session.Connected(ctx) // an election may have closed the connection
		}
		_ = session.Close(ctx) // otherwise the session expires
	}
	return lock{check, unlock}, err
}

// checkLockHeld returns an error unless the node at ownPath still exists.
func checkLockHeld(ctx context.Context, session *client.Client, ownPath string) error {
	err := session.Sync(ctx, ownPath)
	if err == nil {
		_, err = session.Exists(ctx, ownPath, false)
	}
	if err != nil {
		return fmt.Errorf("cannot confirm that this command still holds the lock: %w", err)
	}
	return nil
}

// mayBeLock is false for a node that is gone, persistent or unreadable. No run holds such a node.
func mayBeLock(ctx context.Context, session *client.Client, name string) bool {
	stat, err := session.Exists(ctx, client.Join(lockParent, name), false)
	if err != nil {
		return !errors.Is(err, proto.ErrNoNode) && !errors.Is(err, proto.ErrNoAuth)
	}
	return stat.EphemeralOwner != 0
}

// checkNoEarlierLock returns an error if another server has an earlier node than the one at
// ownPath. Earlier nodes of the same server are from killed runs, because a machine has one run at
// a time. It deletes them, so that the next machine need not wait for their sessions to expire.
func checkNoEarlierLock(ctx context.Context, session *client.Client, ownPath string) error {
	ownID, ownNumber := parseLockName(path.Base(ownPath))
	names, _, err := session.Children(ctx, lockParent, false)
	for _, name := range names {
		switch id, number := parseLockName(name); {
		case id == "", number >= ownNumber, !mayBeLock(ctx, session, name):
		case id == ownID:
			_ = session.Delete(ctx, client.Join(lockParent, name), client.AnyVersion)
		default:
			err = fmt.Errorf("%w for server %s: try again when it has finished. If it was "+
				"killed, its node %s/%s expires, usually within 30 seconds",
				errLockHeld, id, lockParent, name)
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
