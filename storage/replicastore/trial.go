package replicastore

import (
	"go.uber.org/zap"

	"zebu/proto"
	"zebu/replica"
)

// A new host is often tried standalone first, and a health check then leaves a session in its log.
// As a member, it would count as having data: two such hosts would need nobody's consent to serve
// an empty tree. Later, a history of sessions cannot be told from one whose first write is not
// applied yet. So this is decided once, before the member takes part.

// isTrial reports whether a member has recovered the intact history of a standalone server, in
// which no client has written anything.
func (r *recoverer) isTrial() (bool, error) {
	rep := r.Replica
	wasStandalone := r.Disk.CurrentEpoch == 0 && rep.Applied() > 0 // members write only in an epoch
	if !r.h.hasPeers() || !wasStandalone || rep.HasContent() || r.BadKeys != nil {
		return false, nil
	}
	var config proto.Stat // on a standalone server, only a client changes this znode
	rep.Tree().Stat(rep.Tree().Lookup(proto.ConfigPath), &config)
	if config.Mzxid != 0 || config.Pzxid != 0 || config.Aversion >= 0 {
		return false, nil
	}
	if r.Keys != nil {
		return true, nil
	}
	// The etcd API is off. If it was on before, only the logs can show that it was not used.
	k := r.keyFiles()
	if hasKeys, err := k.exists(k.begunFile()); !hasKeys || err != nil {
		return !hasKeys, err
	}
	isComplete, hasWrites, err := r.find(0, rep.Applied())
	return isComplete && !hasWrites, err
}

// keyFiles gives access to the files of the etcd keys, even if the API is off.
func (r *recoverer) keyFiles() *Keys {
	dir, _ := r.h.Store.Dirs()
	return &Keys{FS: r.h.Store.FS(), Dir: dir}
}

// setTrialAside replaces such a history with an empty one, and recovers that.
func (r *recoverer) setTrialAside() error {
	r.h.log().Info("this directory has only the sessions of a standalone server: joining as a "+
		"new member", zap.Stringer("zxid", r.Replica.Applied()))
	r.Keys = nil
	if err := r.closeUnused(); err != nil {
		return err
	}
	// The keys go first, because they must not end after the history.
	k := r.keyFiles()
	for _, path := range []string{k.syncedFile(), k.begunFile(), k.path(currentName)} {
		if err := k.remove(path); err != nil {
			return err
		}
	}
	if _, err := r.h.installTree(replica.New(r.h.Replica).Image()); err != nil {
		return err
	}
	*r = recoverer{h: r.h, now: r.now}
	return r.run()
}
