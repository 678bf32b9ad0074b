package treecopy

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"zebu/internal/client"
	"zebu/proto"
)

func (z *zkStore) begin(ctx context.Context) (int, error) {
	err := z.do(ctx, func(c *client.Client) error { return z.checkHistory(ctx, c) })
	if err != nil && !isNodeError(err) {
		return 0, err
	}
	total := -1
	if z.borrowed { // old servers close the connection at the next request
		return total, nil
	}
	err = z.do(ctx, func(c *client.Client) error {
		n, err := c.Descendants(ctx, z.root)
		if err == nil {
			total = n + 1
		}
		return err
	})
	if isNodeError(err) { // the node does not exist, or the server is older than 3.6
		err = nil
	}
	return total, err
}

func (z *zkStore) read(ctx context.Context, path string, acl bool) (*node, error) {
	abs := join(z.root, path)
	var n *node
	err := z.do(ctx, func(c *client.Client) error {
		n = &node{}
		var both errgroup.Group
		var aclStat proto.Stat // the ACL can change between the two reads
		if acl {
			both.Go(func() (err error) {
				n.acl, aclStat, err = c.ACL(ctx, abs)
				return err
			})
		}
		data, stat, err := c.Get(ctx, abs, false)
		aclErr := both.Wait()
		if err == nil && z.queue.Load() != nil {
			z.landmarks.record(int64(lastChange(&stat)), &nodeMark{path: abs, stat: stat})
		}
		n.data, n.ephemeral, n.czxid = data, stat.EphemeralOwner != 0, stat.Czxid
		n.version, n.aclVersion, n.counter = stat.Version, aclStat.Aversion, counterOf(&stat)
		if err == nil && stat.NumChildren > 0 {
			n.children, _, err = c.Children(ctx, abs, false)
		}
		if err == nil {
			err = aclErr
		}
		return err
	})
	if errors.Is(err, proto.ErrNoNode) {
		return nil, nil
	}
	return n, err
}

// hasQuotas reports whether the server is known to have quotas at or below the root.
func (z *zkStore) hasQuotas(ctx context.Context) bool {
	stat, err := z.syncedStat(ctx, join(proto.QuotaPath, z.root))
	return err == nil && stat.NumChildren > 0
}
