package replicastore

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// This file keeps a loss of keys from opening access unnoticed; see the package documentation.

const (
	// authWord ends the line in keysSynced if authentication is enabled.
	authWord = "auth"
	// accessWord is what acceptEtcdKeys must contain to accept other users and roles too.
	accessWord = "access"
	// authStateKey is the key under which mvcc stores that record of package etcdauth.
	authStateKey = "u" + etcdauth.StateKey
)

// hasAuth reports whether authentication is enabled in a storage.
func hasAuth(s mvcc.Storage) (enabled bool, err error) {
	view := s.View()
	defer view.Close()
	_, err = view.Get([]byte(authStateKey), func(value []byte) error {
		state, err := etcdauth.DecodeState(value)
		enabled = state.Enabled
		return err
	})
	return enabled, err
}

// MayChangeAuth reports whether [Keys.RecordAuth] must follow a batch.
func MayChangeAuth(b *mvcc.Batch) bool {
	return slices.ContainsFunc(b.Ops, func(op mvcc.Op) bool { return string(op.Key) == authStateKey })
}

// RecordAuth notes in keysSynced whether authentication is enabled in s, unless s has been
// replaced. The next sync may be days away, and the keys and the logs can be lost before it.
func (k *Keys) RecordAuth(s *OpenKeys) error {
	k.recording.Lock()
	defer k.recording.Unlock()
	p, err := k.synced()
	if err != nil || p.name != s.id {
		return err
	}
	enabled, err := hasAuth(s.Storage)
	if err != nil || enabled == p.hasAuth {
		return err
	}
	p.hasAuth = enabled
	return k.writePointer(k.syncedFile(), p)
}

// showsAuth reports whether a transaction enables authentication, or was made with it.
func showsAuth(t replica.EtcdTxn) (bool, error) {
	r, err := mvcc.DecodeRecord(t.Record)
	if err != nil {
		return false, fmt.Errorf("transaction %v: %w", t.Zxid, err)
	}
	return r.Kind == mvcc.KindAuthEnable || r.User != "", nil
}

// mayOpenAccess reports whether the keys of a plan may allow more than the lost ones did.
func (r *recoverer) mayOpenAccess(p plan) (bool, error) {
	var after proto.Zxid
	if p.from != nil && p.sameID() {
		after = p.from.Applied
		if after >= r.Replica.Applied() {
			return false, nil // these keys lack nothing
		}
	}
	if p.synced.hasAuth {
		return true, nil
	}
	_, err := r.h.scanEtcd(after, r.Replica.Applied(), func(t replica.EtcdTxn) error {
		shows, err := showsAuth(t)
		if shows {
			return errFound
		}
		return err
	})
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

// isAccepted reports whether the operator has accepted the loss that a problem describes.
func (r *recoverer) isAccepted(problem *KeysError) (bool, error) {
	if r.accepting != nil {
		return r.accepting.keys && problem.loss != "", nil
	}
	k := r.h.Keys
	text, err := k.read(k.acceptFile())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil || problem.loss == "" {
		return false, err
	}
	return !problem.opensAccess || strings.TrimSpace(text) == accessWord, nil
}

// snapshotMayHideKeys reports whether there may be etcd transactions before a snapshot that this
// server has written itself. That matters only if the tree has never been changed.
func (r *recoverer) snapshotMayHideKeys() bool {
	z := r.Info.SnapshotZxid
	if !r.Info.HasSnapshot || z.Counter() == 0 {
		return false
	}
	var root proto.Stat
	tree := r.Replica.Tree()
	tree.Stat(tree.Lookup("/"), &root)
	if root.Pzxid != 0 || root.Mzxid != 0 {
		return true // the logs need not be read
	}
	complete, err := r.h.scanEtcd(0, z, func(replica.EtcdTxn) error { return errFound })
	return !complete || err != nil
}

// scanEtcd is [storage.Store.Scan] for the transactions of the etcd API.
func (h *History) scanEtcd(
	after, through proto.Zxid, f func(replica.EtcdTxn) error,
) (complete bool, err error) {
	return h.Store.Scan(after, through, func(hdr *proto.TxnHeader, body []byte) error {
		if hdr.Type != proto.OpEtcd {
			return nil
		}
		d := proto.NewDecoder(body)
		record := slices.Clone(d.Buf())
		if d.Err() != nil {
			return fmt.Errorf("transaction %v: %w", hdr.Zxid, d.Err())
		}
		return f(replica.EtcdTxn{Zxid: hdr.Zxid, Record: record})
	})
}
