package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"sync/atomic"

	"zebu/proto"
	"zebu/storage/treecopy"
)

// importer prints and counts the steps of an import.
type importer struct {
	*call
	root string
	done map[string]int // number of acknowledged steps, by difference.Change
	// unconfirmed is the number of steps that may have been executed, though no response arrived.
	unconfirmed atomic.Int64
}

func importTree(ctx context.Context, c *call) error {
	limit, err := c.number("counter-steps", treecopy.DefaultCounterSteps, 32)
	if err != nil {
		return err
	}
	if limit < 0 {
		return &usageError{"-counter-steps must not be negative"}
	}
	doc, nodes, err := c.readExportFile(c.args[0])
	if err != nil {
		return err
	}
	im := &importer{call: c, root: doc.Root, done: map[string]int{}}
	if len(c.args) > 1 {
		im.root = c.args[1]
	}
	plan, err := treecopy.NewPlan(ctx, c.zk, im.root, nodes, treecopy.PlanOptions{
		Delete:       c.has("d"),
		DryRun:       c.has("n"),
		CounterSteps: cmp.Or(int(limit), -1),
		Unconfirmed: func(n int) {
			if im.unconfirmed.CompareAndSwap(0, int64(n)) && ctx.Err() == nil {
				c.printInfo("Connection lost. Reconnecting for up to %v.", c.o.Timeout)
			}
		},
	})
	if err != nil {
		return im.explain(err)
	}
	c.warnOfIgnoredInherit(ctx, nodes)
	if err := plan.Apply(ctx, im.report); err != nil {
		im.reportStopped(len(plan.Steps()), err)
		return im.explain(err)
	}
	err = plan.AdvanceCounters(ctx)
	im.printSummary(plan)
	return im.explain(err)
}

// report prints and counts a step. With -n, the step has not been executed.
func (im *importer) report(s treecopy.Step) error {
	d := differenceOf(s)
	im.done[d.Change]++
	im.unconfirmed.Store(max(0, im.unconfirmed.Load()-1))
	d.Path = path.Join(im.root, d.Path)
	return im.emit(d, d.text())
}

func (im *importer) printSummary(plan *treecopy.Plan) {
	format, advanced := "%d created, %d changed, %d deleted, %d unchanged", "%s advanced"
	if im.has("n") {
		format, advanced = "%d to create, %d to change, %d to delete, %d unchanged", "%s to advance"
	}
	im.printInfo(format, im.done["added"], im.done["changed"], im.done["removed"],
		plan.Nodes()-im.done["added"]-im.done["changed"])
	p := plan.Progress()
	if n := int(p.CountersAdvanced); n > 0 {
		im.printInfo(advanced, formatCount(n, "sequence counter", "sequence counters"))
	}
	if n := int(p.Differing); n > 0 {
		im.printInfo("%s another ACL than the file's defaultAcl. To replace ACLs, export with -a.",
			formatCount(n, "existing node keeps", "existing nodes keep"))
	}
}

// reportStopped prints how many changes were made before the import failed.
func (im *importer) reportStopped(steps int, err error) {
	done := im.done["added"] + im.done["changed"] + im.done["removed"]
	unknown := ""
	if n := im.unconfirmed.Load(); n > 0 {
		unknown = fmt.Sprintf(" %d more changes may have been made: the server did not respond.", n)
	}
	advice := "Run it again to continue."
	if errors.Is(err, proto.ErrNoAuth) {
		advice = "Run it again as a user whom the ACLs, including those in the file, allow this."
	}
	if large, ok := errors.AsType[*treecopy.RequestError](err); ok && large.Size > smallRequest {
		advice = fmt.Sprintf("The server closes the connection each time at a request of about "+
			"%d bytes, which is probably larger than its jute.maxbuffer. Raise that limit on all "+
			"servers, or remove the node from the export.", large.Size)
	}
	im.printInfo("The import stopped after %d of %d changes.%s %s", done, steps, unknown, advice)
}

// explain converts an error of package treecopy to one of the shell.
func (im *importer) explain(err error) error {
	failed, ok := errors.AsType[*treecopy.NodeError](err)
	switch {
	case !ok:
		return withPath(im.root, err)
	case errors.Is(err, treecopy.ErrMasked):
		return &hintedError{withPath(failed.Path, proto.ErrInvalidACL), "The file has an x instead " +
			"of a password hash, which would lock out that user. Nothing was changed. Export again " +
			"with admin permission, or edit the ACL in the file."}
	case errors.Is(err, treecopy.ErrMoreOpen):
		return &hintedError{err, "Nothing was changed. If they may read the file's data, add them " +
			"to each defaultAcl in the file. Otherwise protect the nodes first, with setAcl -R PATH ACL."}
	case errors.Is(err, treecopy.ErrAnonymous):
		return &hintedError{withPath(failed.Path, proto.ErrNoAuth), "More users can read this node " +
			"than the file allows. To protect it before the write, first use addauth, as any user."}
	case errors.Is(err, treecopy.ErrChanged):
		return &hintedError{withPath(failed.Path, proto.ErrBadVersion),
			"A client changed it during the import. Use diff -f to see the differences."}
	case errors.Is(err, treecopy.ErrCounterBehind):
		return &hintedError{err, "New sequential nodes can fail or repeat numbers. Run the import " +
			"again with a higher -counter-steps, and with permission to create and delete children. " +
			"-counter-steps 0 ignores the counters of all nodes."}
	case errors.As(err, new(proto.ErrCode)), errors.Is(err, proto.ErrConnectionLoss):
		return withNode(im.root, err)
	}
	return err
}
