package treecopy

// Addresses do not identify an ensemble, and neither does its data, because a restored clone has
// the same. So a copy creates something temporary at the destination, and looks for it at the
// source.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/client"
	"zebu/proto"
)

// probeTTL is the lifetime of the lease that identifies an etcd cluster, in seconds.
const probeTTL = 60

// probeSessions is the number of sessions that identify an ensemble. One is not enough, because the
// zxid of a busy source can pass that of its clone by chance.
const probeSessions = 8

// nests reports whether the root of the source l contains that of the destination, or the reverse.
func (l Location) nests(dst Location) bool {
	a, b := strings.TrimSuffix(l.Root, "/")+"/", strings.TrimSuffix(dst.Root, "/")+"/"
	return l.Etcd == dst.Etcd && (l.Root == "" || strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}

// overlaps reports whether the roots nest, and the addresses have a server in common.
func (l Location) overlaps(dst Location) bool {
	shared := func(s string) bool { return slices.Contains(dst.Servers, s) }
	return l.nests(dst) && slices.ContainsFunc(l.Servers, shared)
}

func (m *Mirror) overlapError() error {
	return &OptionError{fmt.Errorf("%v and %v overlap in one cluster: the copy would include itself",
		m.o.Source, m.o.Destination)}
}

// checkOverlap returns an error if the roots nest, and both ends are the same cluster.
func (m *Mirror) checkOverlap(ctx context.Context) (err error) {
	if !m.o.Source.nests(m.o.Destination) {
		return nil
	}
	var same bool
	switch src := m.src.(type) {
	case *etcdStore:
		same, err = src.sameCluster(ctx, m.dst.(*etcdStore))
	case *zkStore:
		same, err = src.sameEnsemble(ctx, m.dst.(*zkStore), m.verify || m.o.DryRun)
	}
	if err != nil {
		return fmt.Errorf("check whether the source and the destination overlap: %w", err)
	}
	if same {
		return m.overlapError()
	}
	return nil
}

// sameCluster looks for a lease of dst. A lease changes no key and no revision.
func (e *etcdStore) sameCluster(ctx context.Context, dst *etcdStore) (same bool, err error) {
	// Most clusters differ in their revisions. Then nothing must be written.
	var revisions [3]int64
	for i, end := range []*etcdStore{e, dst, e} {
		if revisions[i], err = end.revision(ctx); err != nil {
			return false, err
		}
	}
	if !slices.IsSorted(revisions[:]) {
		return false, nil
	}
	grant := pb.LeaseGrantRequest{TTL: probeTTL}
	err = dst.do(ctx, func(ctx context.Context) error {
		grant.ID = 1 + mathrand.Int64N(1<<62)
		_, err := clientv3.RetryLeaseClient(dst.c).LeaseGrant(ctx, &grant)
		return err
	})
	if err != nil {
		return false, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(ctx, closeTimeout)
		defer cancel()
		_, _ = dst.c.Revoke(ctx, clientv3.LeaseID(grant.ID)) // otherwise it expires
	}()
	if _, err := e.revision(ctx); err != nil { // this waits until the member is up to date
		return false, err
	}
	err = e.do(ctx, func(ctx context.Context) error {
		r, err := e.c.TimeToLive(ctx, clientv3.LeaseID(grant.ID))
		same = err == nil && r.GrantedTTL > 0
		return err
	})
	return same, err
}

func (z *zkStore) sameEnsemble(ctx context.Context, dst *zkStore, readOnly bool) (bool, error) {
	// Most ensembles differ in the metadata of the source's root. Then nothing must be written.
	before, err := z.syncedStat(ctx, z.root)
	if errors.Is(err, proto.ErrNoNode) {
		return false, fmt.Errorf("%s: %w", z.root, ErrNoSource)
	}
	other, otherErr := dst.syncedStat(ctx, z.root)
	after, afterErr := z.syncedStat(ctx, z.root)
	known := err == nil && afterErr == nil && (otherErr == nil || errors.Is(otherErr, proto.ErrNoNode))
	if known && before == after && other != before {
		return false, nil
	}
	if !readOnly {
		if same, err := z.seesNodeOf(ctx, dst); !isNodeError(err) {
			return same, err
		}
	}
	for range probeSessions {
		if same, err := z.seesSessionOf(ctx, dst); err != nil || !same {
			return false, err
		}
	}
	return true, nil
}

// syncedStat returns the metadata of a node after a sync.
func (z *zkStore) syncedStat(ctx context.Context, abs string) (stat proto.Stat, err error) {
	err = z.do(ctx, func(c *client.Client) (err error) {
		if err = c.Sync(ctx, abs); err == nil {
			stat, err = c.Exists(ctx, abs, false)
		}
		return err
	})
	return stat, err
}

// seesNodeOf looks for an ephemeral node of dst. It creates that in the highest node that permits
// it, on the way to the destination's root.
func (z *zkStore) seesNodeOf(ctx context.Context, dst *zkStore) (bool, error) {
	var refusal error
	for dirs, i := names(dst.root), 0; i <= len(dirs); i++ {
		path := client.Join("/"+strings.Join(dirs[:i], "/"), ".zebu-probe-"+rand.Text())
		create := client.Create{Path: path, ACL: client.OpenACL(), Mode: proto.Ephemeral}
		err := dst.createParent(ctx, create)
		if err != nil {
			refusal = errors.Join(refusal, err)
			continue
		}
		_, err = z.syncedStat(ctx, path)
		_ = dst.session().Delete(ctx, path, client.AnyVersion) // otherwise it ends with the session
		if errors.Is(err, proto.ErrNoNode) {
			return false, nil
		}
		return err == nil, err
	}
	return false, refusal
}

// seesSessionOf writes no node. It opens a session at dst, which is a transaction, and checks that
// the source's zxid passes that of dst meanwhile.
func (z *zkStore) seesSessionOf(ctx context.Context, dst *zkStore) (bool, error) {
	if _, err := z.syncedStat(ctx, "/"); err != nil && !errors.Is(err, proto.ErrNoAuth) {
		return false, err
	}
	before := z.session().LastZxid()
	c, err := dst.connect(ctx)
	if err != nil {
		return false, err
	}
	defer dst.closeSession(c)
	err = errors.Join(c.Sync(ctx, "/"), z.session().Sync(ctx, "/"))
	return before < c.LastZxid() && c.LastZxid() <= z.session().LastZxid(), err
}
