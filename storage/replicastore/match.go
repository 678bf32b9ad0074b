package replicastore

import (
	"errors"
	"fmt"
	"io/fs"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
)

// This file decides which key space belongs to a history. It changes nothing.

// candidate is a key space that may belong to the history.
type candidate struct {
	Summary
	dir   string
	id    string    // "" if an older version has made the directory
	space *OpenKeys // nil in a dry run
}

// plan says with which keys a server starts.
type plan struct {
	from     *candidate // nil for a new key space
	synced   pointer    // the contents of keysSynced
	accepted *KeysError // the problem that the operator has accepted, or nil
	salvage  bool       // the keys are made from those that CURRENT names
}

// open opens a key space that exists. The error is a [KeysError] if it is missing or damaged.
func (r *recoverer) open(name string) (*candidate, error) {
	k := r.h.Keys
	c := &candidate{dir: k.path(name)}
	var err error
	if r.dryRun {
		c.id, err = k.readID(c.dir)
		if err == nil {
			c.Summary, err = k.Engine.Inspect(c.dir)
		}
	} else if c.space, err = k.open(c.dir); err == nil {
		c.id, c.Summary = c.space.id, Summary{c.space.Store.Applied(), c.space.Store.Empty()}
	}
	if isLoss(err) {
		return nil, k.lost(err)
	}
	if err != nil {
		return nil, err
	}
	r.opened = append(r.opened, c)
	return c, nil
}

// isLoss reports whether err is about a missing or corrupt file.
func isLoss(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, mvcc.ErrDamaged) || vfs.IsUnreadable(err)
}

// openCurrent opens the key space that CURRENT names. It comes before the log is read, so that
// transactions which the keys contain need no memory.
func (r *recoverer) openCurrent() {
	k := r.h.Keys
	current, err := k.current()
	var c *candidate
	if err == nil {
		c, err = r.open(current.name)
	}
	if err == nil && c.Applied < current.zxid {
		c, err = nil, k.lost(fmt.Errorf("%s ends at %v, but was synced at %v", c.dir, c.Applied,
			current.zxid))
	}
	r.currentName, r.current, r.currentErr = current.name, c, err
}

// match returns the plan for the keys. The error is a [KeysError] if there are no usable ones.
func (r *recoverer) match() (p plan, err error) {
	k := r.h.Keys
	if p.synced, err = k.synced(); err != nil {
		return p, err
	}
	if r.accepting == nil || !r.accepting.discardsKeys {
		if p.from, err = r.received(); p.from != nil || err != nil {
			return p, err
		}
	}
	if r.currentErr != nil && !errors.Is(r.currentErr, ErrNoKeys) {
		return r.planSalvage(p)
	}
	p.from = r.current
	if r.Damage != "" && r.accepting == nil {
		if p.from == nil && p.synced.name != "" {
			return p, k.absent() // new keys would replace the record of the lost ones
		}
		return p, nil
	}
	if c := p.from; c != nil && c.Empty && r.Info.Empty && (c.Applied > 0 || !p.sameID()) {
		p.from = nil // both are empty
		r.Replica.SetStoredEtcdZxid(0)
	}
	problem, err := r.compare(p)
	if problem == nil || err != nil {
		return p, err
	}
	if problem.opensAccess, err = r.mayOpenAccess(p); err != nil {
		return p, err
	}
	if !problem.keepsWrites && !r.h.hasPeers() {
		if problem.rebuild, err = r.canRebuild(); err != nil {
			return p, err
		}
	}
	if accepted, err := r.isAccepted(problem); err != nil {
		return p, err
	} else if !accepted {
		return p, problem
	}
	p.accepted = problem
	return p, nil
}

// sameID reports whether the keys have the id in keysSynced, or one of the two ids is unknown.
func (p plan) sameID() bool {
	return p.from.id == "" || p.synced.name == "" || p.from.id == p.synced.name
}

// received returns the key space of a leader's snapshot, if Install was interrupted after that
// snapshot had replaced the history. Otherwise it returns nil.
func (r *recoverer) received() (*candidate, error) {
	k, z := r.h.Keys, r.Info.SnapshotZxid
	if !r.Info.HasSnapshot {
		return nil, nil
	}
	var names []string
	next, err := k.readPointer(k.path(nextName))
	var lost *KeysError
	switch {
	case err == nil && next.zxid == z && r.Info.LastZxid == z:
		names = []string{next.name}
	case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errMalformed):
		return nil, err
	case errors.As(r.currentErr, &lost), r.current != nil && r.current.Applied < z:
		// Older versions write no NEXT.
		if names, err = k.dirs(); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		c := r.current
		if name != r.currentName {
			if c, err = r.open(name); err != nil && !errors.As(err, &lost) {
				return nil, err
			}
		}
		if c != nil && c.Applied == z && (c.id == "" || name == next.name) {
			return c, nil
		}
	}
	return nil, nil
}

// compare compares the keys of a plan with the history. It returns nil if they belong together.
func (r *recoverer) compare(p plan) (*KeysError, error) {
	k, c, last := r.h.Keys, p.from, r.Replica.Applied()
	gap, err := r.findGap(p)
	if c == nil || err != nil {
		return gap, err
	}
	ahead := c.Applied > last
	var problem *KeysError
	switch {
	case ahead && (!r.h.hasPeers() || r.Info.Empty):
		problem = k.ahead(c.dir, c.Applied, last)
	case !p.sameID():
		problem = k.foreign(fmt.Sprintf("%s has the id %s, but %s names %s", c.dir, c.id,
			k.syncedFile(), p.synced.name))
	case !ahead && !r.Replica.HistoryCoversEtcd():
		problem = k.foreign(fmt.Sprintf("%s ends at %v, which is not in the log", c.dir, c.Applied))
	case gap != nil:
		problem = gap
	case p.synced.name == "" && !c.Empty && !ahead:
		if problem, err = r.findUnlogged(c); err != nil {
			return nil, err
		}
	}
	if problem != nil && ahead && r.h.hasPeers() {
		problem.loss = "" // a member cannot skip zxids on its own
	}
	return problem, nil
}

// findGap returns a problem if etcd transactions between the keys and the snapshot may be missing.
func (r *recoverer) findGap(p plan) (*KeysError, error) {
	c, snapshot := p.from, r.Info.SnapshotZxid
	if c == nil {
		c = &candidate{Summary: Summary{Applied: r.emptyAt(), Empty: true}}
	}
	if c.Applied >= snapshot {
		return nil, nil
	}
	if p.from == nil && p.synced.name == "" {
		if used, err := r.wasUsed(); !used || err != nil {
			return nil, err
		}
	}
	complete, found, err := r.scan(c.Applied, snapshot)
	r.OldKeys, r.logsHaveKeys = p.from != nil, found
	if complete || err != nil {
		return nil, err
	}
	k := r.h.Keys
	switch {
	case p.from == nil:
		return k.absent(), nil
	case found || c.Applied < p.synced.zxid:
		return k.gap(c.dir, c.Applied, snapshot, laterWritesLost), nil
	case p.synced.name == "" && !c.Empty:
		return k.gap(c.dir, c.Applied, snapshot, laterWritesLost+", unless the etcd API was off "+
			"since then"), nil
	}
	return nil, nil
}

// emptyAt returns the zxid at which the history began with an empty key space, if it did.
// A cluster that a single member has founded begins in epoch 1. With etcd's flags, all imports,
// restores and recoveries have later epochs.
func (r *recoverer) emptyAt() proto.Zxid {
	if origin := r.Replica.Tree().Origin(); r.h.Replica.AllEtcd && origin.Epoch() == 1 {
		return origin
	}
	return 0
}

// recentLogBytes limits how much a server without keys reads to find out whether it has had some.
// ZooKeeper's directories often have the logs of years.
const recentLogBytes = 4 << 30

// wasUsed reports whether the recent logs have an etcd transaction.
func (r *recoverer) wasUsed() (bool, error) {
	if r.Replica.EtcdWaiting() > 0 {
		return true, nil
	}
	after, err := r.h.Store.BeforeRecentLogs(recentLogBytes)
	if err != nil {
		return false, err
	}
	_, found, err := r.find(after, r.Info.SnapshotZxid)
	return found, err
}

// findUnlogged returns a problem if keys without a known id cannot have come from this history: the
// logs go back to the first transaction, and have none of the etcd API up to the end of the keys.
func (r *recoverer) findUnlogged(c *candidate) (*KeysError, error) {
	if first, err := r.h.Store.LogsBeginAtZero(); !first || err != nil {
		return nil, err
	}
	if complete, found, err := r.find(0, c.Applied); !complete || found || err != nil {
		return nil, err
	}
	return r.h.Keys.foreign(fmt.Sprintf("the logs have none of the writes in %s",
		c.dir)), nil
}

// scan reports whether the logs have all transactions in (after, through], and whether they have
// one of the etcd API there.
func (r *recoverer) scan(after, through proto.Zxid) (complete, found bool, err error) {
	complete, err = r.h.Store.Scan(after, through, func(hdr *proto.TxnHeader, _ []byte) error {
		found = found || hdr.Type == proto.OpEtcd
		return nil
	})
	return complete, found, err
}

var errFound = errors.New("found")

// find is like scan, but stops at the first etcd transaction.
func (r *recoverer) find(after, through proto.Zxid) (complete, found bool, err error) {
	complete, err = r.h.Store.Scan(after, through, func(hdr *proto.TxnHeader, _ []byte) error {
		if hdr.Type == proto.OpEtcd {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return false, true, nil
	}
	return complete, false, err
}
