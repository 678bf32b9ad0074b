package treecopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"

	"zebu/internal/client"
	"zebu/proto"
)

func (z *zkStore) write(ctx context.Context, changes []change, done outcome) error {
	skipped := map[string]bool{}
	for len(changes) > 0 {
		n := z.batchLength(changes)
		batch, err := z.admit(ctx, changes[:n], skipped, done)
		if err == nil {
			err = z.writeBatch(ctx, batch, done)
		}
		if errors.Is(err, errSplit) {
			continue
		}
		if err != nil {
			return err
		}
		changes = changes[n:]
	}
	return nil
}

// batchLength returns how many changes fit into the next transaction. Those of the first node stay
// together.
func (z *zkStore) batchLength(changes []change) (n int) {
	for size := 0; n < min(len(changes), batchOps); n++ {
		size += len(z.root) + changes[n].size()
		// An import may stop after any batch, which must not leave temporary ACLs on other nodes.
		isAlone := z.guarded && (changes[n].protection != nil || changes[0].protection != nil)
		if changes[n].path != changes[0].path && (size > z.batch || isAlone) {
			break
		}
	}
	return n
}

// admit checks and protects the nodes of a batch, and returns the changes that may be written. It
// reports the others, and adds their paths to skipped, which omits later changes of these nodes.
func (z *zkStore) admit(
	ctx context.Context, batch []change, skipped map[string]bool, done outcome,
) (admitted []change, err error) {
	errs := make([]error, len(batch))
	var requests sync.WaitGroup
	for i := range batch {
		switch ch := &batch[i]; {
		case skipped[ch.path]:
		case ch.protection != nil:
			requests.Go(func() { errs[i] = z.protect(ctx, ch) })
		case z.guarded && ch.czxid != 0:
			requests.Go(func() { errs[i] = z.checkIdentity(ctx, ch) })
		}
	}
	requests.Wait()
	for i := range batch {
		switch ch := &batch[i]; {
		case skipped[ch.path]:
		case errs[i] == nil:
			admitted = append(admitted, *ch)
		default:
			skipped[ch.path] = true
			if err := done.report(ch, errs[i]); err != nil {
				return nil, err
			}
		}
	}
	return admitted, nil
}

// checkIdentity returns [ErrChanged] if z is guarded, and a client has deleted a node and created
// it again. The version does not show that, and a transaction cannot check the czxid.
func (z *zkStore) checkIdentity(ctx context.Context, ch *change) error {
	if !z.guarded {
		return nil
	}
	return z.do(ctx, func(c *client.Client) error {
		stat, err := c.Exists(ctx, join(z.root, ch.path), false)
		if err == nil && stat.Czxid != ch.czxid {
			return &nodeError{ErrChanged}
		}
		if errors.Is(err, proto.ErrNoNode) {
			return nil
		}
		return err
	})
}

// errSplit reports that a batch must be written again in smaller transactions.
var errSplit = errors.New("the transaction may be larger than jute.maxbuffer")

// writeBatch makes changes in one transaction, or one by one if the server refuses that.
func (z *zkStore) writeBatch(ctx context.Context, batch []change, done outcome) (err error) {
	var ops []client.Op
	size := 0
	for i := range batch {
		size += len(z.root) + batch[i].size()
		if batch[i].kind != setACL {
			ops = append(ops, z.op(&batch[i]))
		}
	}
	if len(ops) > 0 {
		err = z.send(ctx, len(ops), func(c *client.Client) error { return c.Multi(ctx, ops) })
	}
	switch refused := isNodeError(err); {
	case refused && errors.Is(err, proto.ErrConnectionLoss) && len(ops) > 1:
		z.batch = size / 2
		return errSplit
	case refused:
		return z.applyOneByOne(ctx, batch, done)
	case err == nil:
		return z.finishBatch(ctx, batch, done)
	}
	return err
}

// send is like do, for a request with n changes.
func (z *zkStore) send(ctx context.Context, n int, f func(*client.Client) error) error {
	return z.do(ctx, func(c *client.Client) error {
		err := f(c)
		lost, ok := errors.AsType[*client.ConnectionError](err)
		unknown := (ok && lost.Lost) || (err != nil && ctx.Err() != nil)
		if unknown && z.unconfirmed != nil {
			z.unconfirmed(n)
		}
		return err
	})
}

// op converts a change to an operation of a transaction.
func (z *zkStore) op(ch *change) client.Op {
	o := client.Op{
		Op:      proto.OpCreate,
		Path:    join(z.root, ch.path),
		Data:    ch.data,
		ACL:     ch.acl,
		Version: z.expectedVersion(ch),
		Mode:    ch.mode,
		TTL:     ch.ttl,
	}
	switch ch.kind {
	case setData:
		o.Op = proto.OpSetData
	case remove:
		o.Op = proto.OpDelete
	}
	return o
}

func (z *zkStore) expectedVersion(ch *change) int32 {
	if z.guarded {
		return ch.version
	}
	return client.AnyVersion
}

// applyOneByOne makes each change in its own request, after the common transaction has failed.
func (z *zkStore) applyOneByOne(ctx context.Context, changes []change, done outcome) error {
	for i := range changes {
		ch := &changes[i]
		err := z.send(ctx, 1, func(c *client.Client) error { return z.applyChange(ctx, c, ch) })
		if err := done.report(ch, err); err != nil {
			return err
		}
	}
	return nil
}

// applyChange makes a single change. A create overwrites an existing node unless z is guarded, and
// a removal accepts a missing one.
func (z *zkStore) applyChange(ctx context.Context, c *client.Client, ch *change) error {
	abs := join(z.root, ch.path)
	var err error
	switch ch.kind {
	case create:
		_, _, err = c.Create(ctx, ch.request(abs))
		if z.guarded || !errors.Is(err, proto.ErrNodeExists) {
			break
		}
		err = overwrite(ctx, c, abs, ch)
	case setData:
		_, err = c.Set(ctx, abs, ch.data, z.expectedVersion(ch))
	case setACL:
		_, err = c.SetACL(ctx, abs, ch.acl, z.expectedVersion(ch))
	case remove:
		err = c.Delete(ctx, abs, z.expectedVersion(ch))
		if errors.Is(err, proto.ErrNoNode) {
			err = nil
		}
		if errors.Is(err, proto.ErrNotEmpty) {
			err = &nodeError{errNotEmpty}
		}
	}
	if errors.Is(err, proto.ErrNodeExists) || errors.Is(err, proto.ErrBadVersion) {
		return checkApplied(ctx, c, abs, ch)
	}
	return err
}

func (c *change) request(abs string) client.Create {
	return client.Create{Path: abs, Data: c.data, ACL: c.acl, Mode: c.mode, TTL: c.ttl}
}

// checkApplied returns an error unless a node is as a refused change would leave it. That is so if
// only the reply to an earlier attempt was lost.
func checkApplied(ctx context.Context, c *client.Client, abs string, ch *change) error {
	data, _, err := c.Get(ctx, abs, false)
	var acl []proto.ACL
	if err == nil {
		acl, _, err = c.ACL(ctx, abs)
	}
	hasData := ch.kind == setACL || bytes.Equal(data, ch.data)
	hasACL := ch.kind == setData || mayBeSameACL(ch.acl, acl) ||
		(ch.kind == create && isInherited(ch.acl, acl))
	if err == nil && (ch.kind == remove || !hasData || !hasACL) {
		return &nodeError{ErrChanged}
	}
	return err
}

// finishBatch changes the ACLs of a batch whose transaction has succeeded, because a multi cannot
// contain setACL. Then it reports all changes of the batch.
func (z *zkStore) finishBatch(ctx context.Context, batch []change, done outcome) (first error) {
	errs := make([]error, len(batch))
	var requests sync.WaitGroup
	for i := range batch {
		if ch := &batch[i]; ch.kind == setACL {
			requests.Go(func() {
				errs[i] = z.send(ctx, len(batch), func(c *client.Client) error {
					return z.applyChange(ctx, c, ch)
				})
			})
		}
	}
	requests.Wait()
	for i := range batch {
		first = cmp.Or(first, done.report(&batch[i], errs[i]))
	}
	return first
}
