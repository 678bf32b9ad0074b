package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"zebu/internal/client"
	"zebu/proto"
)

// A transaction of an import has at most batchSteps steps and about batchBytes bytes, half of the
// default of jute.maxbuffer.
const (
	batchSteps = 500
	batchBytes = 512 << 10
)

// importer changes a subtree until it matches an export.
type importer struct {
	*call
	root string
	// from has the current nodes, and to those of the file, by relative path.
	from, to map[string]content
	done     map[string]int // number of acknowledged steps, by difference.Change
	// unconfirmed is the number of steps that may have been executed, though no response arrived.
	unconfirmed int
	// tooLarge is the size of a step at which the server has closed the connection twice, or 0.
	tooLarge int
}

func importTree(ctx context.Context, c *call) error {
	doc, to, err := c.readExportFile(c.args[0])
	if err != nil {
		return err
	}
	if n := countMasked(to); n > 0 {
		c.printInfo("%s an x instead of a password hash, which the server did not show to the "+
			"export. These users have no access.", formatCount(n, "ACL has", "ACLs have"))
	}
	im := &importer{call: c, root: doc.Root, to: to, done: map[string]int{}}
	if len(c.args) > 1 {
		im.root = c.args[1]
	}
	im.from, err = readSubtree(ctx, c.zk, im.root, true, true)
	if isNoNode(err) {
		im.from, err = map[string]content{}, nil
	}
	if err != nil {
		return err
	}
	steps := slices.DeleteFunc(differences(im.from, to), func(d difference) bool {
		// Import keeps ephemeral nodes: the server deletes them when their sessions end.
		return d.Change == "removed" && (!c.has("d") || im.from[d.Path].ephemeral)
	})
	if err := im.run(ctx, steps); err != nil {
		im.reportStopped(len(steps))
		return err
	}
	format := "%d created, %d changed, %d deleted, %d unchanged"
	if c.has("n") {
		format = "%d to create, %d to change, %d to delete, %d unchanged"
	}
	c.printInfo(format, im.done["added"], im.done["changed"], im.done["removed"],
		len(to)-im.done["added"]-im.done["changed"])
	return nil
}

// reportStopped prints how many changes were made before the import failed.
func (im *importer) reportStopped(steps int) {
	done := im.done["added"] + im.done["changed"] + im.done["removed"]
	unknown := ""
	if im.unconfirmed > 0 {
		unknown = fmt.Sprintf(" %d more changes may have been made: the server did not respond.",
			im.unconfirmed)
	}
	advice := "Run it again to continue."
	if im.tooLarge > 0 {
		advice = fmt.Sprintf("The server closes the connection each time at a request of about "+
			"%d bytes, which is probably larger than its jute.maxbuffer. Raise that limit on all "+
			"servers, or remove the node from the export.", im.tooLarge)
	}
	im.printInfo("The import stopped after %d of %d changes.%s %s", done, steps, unknown, advice)
}

// run executes the steps in order. It prints each one when the server has acknowledged it.
func (im *importer) run(ctx context.Context, steps []difference) error {
	if im.has("n") {
		for _, d := range steps {
			if err := im.report(d); err != nil {
				return err
			}
		}
		return nil
	}
	if len(im.from) == 0 {
		if err := makeParents(ctx, im.zk, im.root); err != nil {
			return err
		}
	}
	for len(steps) > 0 {
		n, size := 0, 0
		for n < len(steps) && n < batchSteps {
			size += im.size(steps[n])
			if n > 0 && size > batchBytes {
				break
			}
			n++
		}
		if err := im.runBatch(ctx, steps[:n]); err != nil {
			return err
		}
		steps = steps[n:]
	}
	return nil
}

// size estimates the bytes that a step adds to a transaction.
func (im *importer) size(d difference) int {
	n := im.to[d.Path]
	size := 64 + len(im.root) + len(d.Path) + len(n.data)
	for _, a := range n.acl {
		size += 16 + len(a.ID.Scheme) + len(a.ID.ID)
	}
	return size
}

// runBatch executes steps in one transaction. If the transaction fails, it executes them one by one
// up to the first that fails, so that the error names the node and the steps before it are done.
func (im *importer) runBatch(ctx context.Context, steps []difference) error {
	maybeDone := false // the transaction may have been executed
	if len(steps) > 1 {
		err := im.zk.Multi(ctx, im.ops(steps))
		if err == nil {
			return im.setACLs(ctx, steps)
		}
		maybeDone = isOutcomeUnknown(err)
		if maybeDone {
			im.unconfirmed = len(steps)
			if ctx.Err() != nil {
				return err
			}
			im.printInfo("Connection lost. Reconnecting for up to %v.", im.o.Timeout)
		}
	}
	for _, d := range steps {
		if err := im.runStepTwice(ctx, d, maybeDone); err != nil {
			return withPath(absolute(im.root, d.Path), err)
		}
		if maybeDone {
			im.unconfirmed--
		}
		if err := im.report(d); err != nil {
			return err
		}
	}
	return nil
}

// isOutcomeUnknown reports whether err leaves open if the server has executed the request.
func isOutcomeUnknown(err error) bool {
	return isLost(err) || errors.Is(err, context.Canceled) ||
		errors.Is(err, context.DeadlineExceeded)
}

// ops converts steps to the operations of a transaction. It leaves out changes of ACLs, because a
// transaction cannot contain them.
func (im *importer) ops(steps []difference) []client.Op {
	var ops []client.Op
	for _, d := range steps {
		have, want := im.from[d.Path], im.to[d.Path]
		op := client.Op{
			Path:    absolute(im.root, d.Path),
			Data:    want.data,
			ACL:     want.acl,
			Version: client.AnyVersion,
		}
		switch {
		case d.Change == "removed":
			op.Op = proto.OpDelete
		case d.Change == "added":
			op.Op = proto.OpCreate
			if op.ACL == nil {
				op.ACL = client.OpenACL()
			}
		case sameData(have.data, want.data):
			continue
		default:
			op.Op = proto.OpSetData
		}
		ops = append(ops, op)
	}
	return ops
}

// setACLs changes the ACLs of steps after their transaction has succeeded. It prints the steps that
// are complete.
func (im *importer) setACLs(ctx context.Context, steps []difference) error {
	errs := make([]error, len(steps))
	var group errgroup.Group
	group.SetLimit(readLimit)
	for i, d := range steps {
		have, want := im.from[d.Path], im.to[d.Path]
		if d.Change == "changed" && want.acl != nil && !sameACL(have.acl, want.acl) {
			group.Go(func() error {
				path := absolute(im.root, d.Path)
				_, err := im.zk.SetACL(ctx, path, want.acl, client.AnyVersion)
				errs[i] = withPath(path, err)
				return nil
			})
		}
	}
	_ = group.Wait() // the errors are in errs
	var first error
	for i, d := range steps {
		switch {
		case errs[i] == nil:
			first = cmp.Or(first, im.report(d))
		case isOutcomeUnknown(errs[i]):
			im.unconfirmed++
			fallthrough
		default:
			first = cmp.Or(first, errs[i])
		}
	}
	return first
}

// runStepTwice calls runStep, and repeats a large step if the connection breaks. That tells a
// chance failure from a request that is too large.
func (im *importer) runStepTwice(ctx context.Context, d difference, maybeDone bool) error {
	err := im.runStep(ctx, d, maybeDone)
	isUnknown := isOutcomeUnknown(err)
	if size := im.size(d); isLost(err) && size > smallRequest {
		err = im.runStep(ctx, d, true)
		if isLost(err) {
			im.tooLarge = size
		}
	}
	if err != nil && isUnknown && !maybeDone {
		im.unconfirmed = 1
	}
	return err
}

// runStep executes a single step. If maybeDone is set, an earlier transaction may have executed it
// already, which is not an error.
func (im *importer) runStep(ctx context.Context, d difference, maybeDone bool) error {
	path, have, want := absolute(im.root, d.Path), im.from[d.Path], im.to[d.Path]
	switch d.Change {
	case "removed":
		err := im.zk.Delete(ctx, path, client.AnyVersion)
		if maybeDone && isNoNode(err) {
			return nil
		}
		return err
	case "added":
		n := client.Create{Path: path, Data: want.data, ACL: want.acl}
		if n.ACL == nil {
			n.ACL = client.OpenACL()
		}
		_, _, err := im.zk.Create(ctx, n)
		if isNoNode(err) {
			if err = makeParents(ctx, im.zk, path); err == nil {
				_, _, err = im.zk.Create(ctx, n)
			}
		}
		if maybeDone && errors.Is(err, proto.ErrNodeExists) {
			data, _, gerr := im.zk.Get(ctx, path, false)
			if gerr == nil && sameData(data, want.data) {
				return nil // the transaction has created it
			}
		}
		return err
	}
	if !sameData(have.data, want.data) {
		if _, err := im.zk.Set(ctx, path, want.data, client.AnyVersion); err != nil {
			return err
		}
	}
	if want.acl != nil && !sameACL(have.acl, want.acl) {
		_, err := im.zk.SetACL(ctx, path, want.acl, client.AnyVersion)
		return err
	}
	return nil
}

// report prints and counts a step. With -n, the step has not been executed.
func (im *importer) report(d difference) error {
	im.done[d.Change]++
	d.Path = absolute(im.root, d.Path)
	return im.emit(d, d.text())
}
