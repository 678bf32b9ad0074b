package console

import (
	"errors"
	"net/http"
	"strings"
	"sync"

	"go.uber.org/zap"

	"zebu/internal/data/backup"
	"zebu/internal/data/timetravel"
	"zebu/internal/sys/terminal"
	"zebu/internal/sys/ui"
	"zebu/mirror"
	"zebu/znode"
)

// restoreReads is the number of znodes or keys that a restore reads concurrently.
const restoreReads = 8

type restoreQuery struct {
	Root    []byte // as for 'zebu restore --path'
	Zxid    string // a state, or BEFORE..THROUGH for a [timetravel.Undo]
	Preview bool
	Alone   bool // only the znode of that state, without its children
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
	return c.restore(j, in, mirror.Location{Servers: []string{unusedAddr}, Dial: c.dialAs(j.request)})
}

// restoreKeys is like restoreZnodes for keys.
func (c *console) restoreKeys(j *job, in *restoreQuery) (any, error) {
	return c.restore(j, in, mirror.Location{Etcd: true, Conn: c.Etcd})
}

// loadState returns what a restore needs. If that is too large, the error has the command to use.
func (c *console) loadState(j *job, in *restoreQuery, etcd bool) (*timetravel.State, error) {
	before, through, isUndo := strings.Cut(in.Zxid, "..")
	u := timetravel.Undo{Path: string(in.Root), Etcd: etcd}
	var err error
	u.Before, err = parseZxid(before)
	if err == nil && isUndo {
		u.Through, err = parseZxid(through)
	}
	if err != nil {
		return nil, err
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
		return nil, fail(http.StatusRequestEntityTooLarge, "This restore needs too much server "+
			"memory. Run it on the server's host: "+c.restoreCommand(u))
	}
	return state, err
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

func (c *console) restore(j *job, in *restoreQuery, to mirror.Location) (_ any, err error) {
	to.Root = string(in.Root)
	state, err := c.loadState(j, in, to.Etcd)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()

	var steps, failures stepList
	m, err := mirror.OpenRestore(j.ctx, mirror.Options{
		Source:      mirror.Location{Root: to.Root},
		Destination: to,
		DryRun:      in.Preview,
		Concurrency: restoreReads,
		Patience:    callTimeout,
		Report:      func(s mirror.Step) { steps.add(s.Path, s.What) },
		Warn:        func(path string, err error) { failures.add(path, explainStep(err)) },
	}, mirror.Saved{Tree: state.Tree, Keys: state.Keys, Deleted: state.Deleted})
	if errors.Is(err, mirror.ErrNoSource) {
		return nil, fail(http.StatusNotFound, "It did not exist at zxid "+in.Zxid+".")
	}
	if err != nil {
		return nil, err
	}
	defer m.Close()
	err = m.Copy(j.ctx)
	done := m.Progress()
	if !in.Preview {
		c.Log.Info("subtree restored in the console", zap.ByteString("root", in.Root),
			zap.String("zxid", in.Zxid), zap.Int64("created", done.Created),
			zap.Int64("failed", done.Failed), zap.String("by", j.RemoteAddr), zap.Error(err))
	}
	return restoreAnswer{
		Created:    done.Created,
		Differing:  done.Differing,
		Ephemerals: done.Ephemerals,
		Steps:      firstPage(steps.first),
		Failures:   firstPage(failures.first),
	}, err
}

func explainStep(err error) string {
	if errors.Is(err, mirror.ErrCounterBehind) {
		return err.Error()
	}
	return toFailure(err).Text
}

// stepList keeps enough steps for a page.
type stepList struct {
	mu    sync.Mutex
	first []restoreStep
}

func (l *stepList) add(name, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.first) <= pageSize {
		l.first = append(l.first, restoreStep{[]byte(name), text})
	}
}
