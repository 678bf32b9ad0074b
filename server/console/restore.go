package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"

	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
	"zebu/storage/treecopy"
	"zebu/znode"
)

// restoreReads is the number of znodes or keys that a restore reads concurrently.
const restoreReads = 8

type restoreQuery struct {
	Root []byte // as for 'zebu restore --path'
	Zxid string // a state, or BEFORE..THROUGH for a [timetravel.Undo]
	// Revisions is FIRST..LAST. It replaces Zxid for deletions that the key space still has.
	Revisions string
	Preview   bool
	Alone     bool // only the znode of that state, without its children
}

// restoreStep is what a restore would do with a znode or key, or why it has failed there.
type restoreStep struct {
	Name []byte `json:"name"`
	Text string `json:"text"`
}

type restoreAnswer struct {
	Created    int64             `json:"created"`
	Differing  int64             `json:"differing"`
	Ephemerals int64             `json:"ephemerals"`
	Steps      page[restoreStep] `json:"steps"`
	Failures   page[restoreStep] `json:"failures"`
}

// restoreZnodes creates the znodes of an earlier subtree that are missing now.
func (c *console) restoreZnodes(j *job, in *restoreQuery) (any, error) {
	if !znode.ValidatePath(string(in.Root)) {
		return nil, errPath
	}
	state, source, err := c.loadState(j, in, false) // a tree has no files to close
	if err != nil {
		return nil, err
	}
	saved := treecopy.Saved{Tree: state.Tree, Deleted: state.Deleted}
	if saved.Counters, err = state.LaterCounters(j.ctx, source); err != nil && j.ctx.Err() == nil {
		c.Log.Warn("restoring a subtree in the console", zap.Error(err))
	}
	to := treecopy.Location{Servers: []string{unusedAddr}, Dial: c.dialAs(j.request)}
	// The dry run checks the permissions, so that the user cannot restore only a part.
	plan, err := c.restore(j, in, treecopy.Options{Destination: to, DryRun: true}, saved)
	if err != nil || in.Preview {
		return plan, err
	}
	return c.restore(j, in, treecopy.Options{Destination: to}, saved)
}

// allowsStep reports whether the ACLs allow a step of a dry run, after the steps before it.
func (c *console) allowsStep(
	ids []proto.ID, s treecopy.Step, saved *treecopy.Saved,
) (allowed bool) {
	name, perms := s.Path, int32(0)
	switch s.What {
	case "create":
		name, perms = path.Dir(s.Path), proto.PermCreate
	case "counter": // it is advanced with a temporary child
		perms = proto.PermRead | proto.PermCreate | proto.PermDelete
	}
	c.Server.ReadState(func(rep *replica.Replica) {
		tree, acl := rep.Tree(), saved.ACL(name)
		if n := tree.Lookup(name); n != nil {
			acl = tree.ACL(n)
		}
		allowed = tree.PermitsAll(acl, perms, ids)
	})
	return allowed
}

// restoreKeys is like restoreZnodes for keys.
func (c *console) restoreKeys(j *job, in *restoreQuery) (_ any, err error) {
	keys := treecopy.Location{Etcd: true, Conn: c.Etcd}
	o := treecopy.Options{Destination: keys, DryRun: in.Preview}
	if in.Revisions != "" {
		saved, err := c.loadRevisions(j, in)
		if err != nil {
			return nil, err
		}
		return c.restore(j, in, o, saved)
	}
	state, _, err := c.loadState(j, in, true)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	return c.restore(j, in, o, treecopy.Saved{Keys: state.Keys, Deleted: state.Deleted})
}

// loadState returns what a restore needs. If that is too large, the error has the command to use.
func (c *console) loadState(
	j *job, in *restoreQuery, etcd bool,
) (*timetravel.State, timetravel.Source, error) {
	before, through, isUndo := strings.Cut(in.Zxid, "..")
	u := timetravel.Undo{Path: string(in.Root), Literal: !etcd, Etcd: etcd}
	var err error
	u.Before, err = parseZxid(before)
	if err == nil && isUndo {
		u.Through, err = parseZxid(through)
	}
	if err != nil {
		return nil, nil, err
	}
	source, err := c.openHistory(j, timetravel.Live{Subtree: u.Path})
	var state *timetravel.State
	switch {
	case err != nil:
	case isUndo:
		state, err = u.Load(j.ctx, source, nil)
	case etcd: // this would list all current keys of the prefix
		err = fail(http.StatusBadRequest, "The console can only undo key deletions. To restore "+
			"an earlier state, run this on the server's host: "+c.restoreCommand(u))
	default:
		state, err = source.State(j.ctx, backup.Target{Zxid: &u.Before}, false, nil)
		if err == nil && in.Alone {
			err = state.SelectZnode(u.Path)
		}
	}
	if errors.Is(err, timetravel.ErrTooLarge) {
		err = fail(http.StatusRequestEntityTooLarge, "This restore needs too much server "+
			"memory. Run it on the server's host: "+c.restoreCommand(u))
	}
	return state, source, err
}

func (c *console) restoreCommand(u timetravel.Undo) string {
	words := []string{ui.AbsPath(c.Config.DataDir), "--zxid", u.Before.String(), "--path", u.Path}
	if u.Through != 0 {
		words = append(words, "--deleted-until", u.Through.String())
	}
	if c.Config.DataLogDir != c.Config.DataDir {
		words = append(words, "--log-dir", ui.AbsPath(c.Config.DataLogDir))
	}
	switch {
	case u.Etcd:
		words = append(words, "--to", "etcd://SERVERS")
	case c.Config.File == "":
		words = append(words, "--to", "SERVERS")
	default:
		words = append(words, "--config", ui.AbsPath(c.Config.File))
	}
	return "zebu restore " + terminal.ShellWords(words...)
}

// restore runs a restore. A dry run fails if the ACLs do not allow all of it.
func (c *console) restore(
	j *job, in *restoreQuery, o treecopy.Options, saved treecopy.Saved,
) (*restoreAnswer, error) {
	var steps, failures, denied stepList
	o.Source.Root, o.Destination.Root = string(in.Root), string(in.Root)
	o.Concurrency, o.Patience = restoreReads, callTimeout
	o.Report = func(s treecopy.Step) {
		steps.add(s.Path, s.What)
		if !o.Destination.Etcd && !c.allowsStep(j.ids, s, &saved) {
			denied.add(s.Path, s.What)
		}
	}
	o.Warn = func(path string, err error) {
		failures.add(path, explainStep(err))
		if o.DryRun && errors.Is(err, proto.ErrNoAuth) {
			denied.add(path, "read")
		}
	}
	m, err := treecopy.OpenRestore(j.ctx, o, saved)
	if errors.Is(err, treecopy.ErrNoSource) {
		return nil, fail(http.StatusNotFound, "It did not exist at "+cmp.Or(in.Revisions, in.Zxid)+".")
	}
	if err != nil {
		return nil, err
	}
	defer m.Close()
	err = m.Copy(j.ctx)
	if err == nil && denied.count > 0 {
		text := fmt.Sprintf("The ACLs do not allow you to restore %s, such as %s. Nothing was "+
			"written.", journal.Count(denied.count, "znode"), denied.first[0].Name)
		return nil, &failure{http.StatusForbidden, text, "znode"}
	}
	done := m.Progress()
	if !o.DryRun {
		c.Log.Info("subtree restored in the console", zap.ByteString("root", in.Root),
			zap.String("zxid", in.Zxid), zap.String("revisions", in.Revisions),
			zap.Int64("created", done.Created),
			zap.Int64("failed", done.Failed), zap.String("by", j.RemoteAddr), zap.Error(err))
	}
	if err != nil && !o.DryRun && done.Created > 0 {
		f := *toFailure(err)
		f.Text = fmt.Sprintf("The restore is incomplete: it created only %d. %s", done.Created, f.Text)
		return nil, &f
	}
	return &restoreAnswer{
		Created:    done.Created,
		Differing:  done.Differing,
		Ephemerals: done.Ephemerals,
		Steps:      firstPage(steps.first),
		Failures:   firstPage(failures.first),
	}, err
}

func explainStep(err error) string {
	if errors.Is(err, treecopy.ErrCounterBehind) {
		return err.Error()
	}
	return toFailure(err).Text
}

// stepList keeps enough steps for a page.
type stepList struct {
	mu    sync.Mutex
	first []restoreStep
	count int
}

func (l *stepList) add(name, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	if len(l.first) <= pageSize {
		l.first = append(l.first, restoreStep{[]byte(name), text})
	}
}
