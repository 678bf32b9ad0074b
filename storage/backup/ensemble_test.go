package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/test/harness/must"
)

var errInjected = errors.New("injected")

// fakeMember is the state of a server. It is down if it has no zxid. Otherwise it is, by default, a
// healthy follower that has the history of the backup.
type fakeMember struct {
	zxid                             proto.Zxid
	config, ensemble                 string
	match                            Match
	noLeader, wholeLog, majorityDown bool
	standalone, hangs                bool
	epoch                            proto.Epoch
	revision                         int64

	positionErr, snapshotErr, logErr error
	snapshotDelay                    time.Duration
}

func (m fakeMember) position(id proto.ServerID) *Position {
	p := positionAt(m.zxid)
	p.Server, p.Config, p.Match = id, cmp.Or(m.config, threeMembers), cmp.Or(m.match, Same)
	p.Serving, p.WholeLog, p.MajorityDown = !m.noLeader, m.wholeLog, m.majorityDown
	p.Epoch, p.Revision, p.Ensemble = m.epoch, m.revision, m.ensemble
	if m.standalone {
		p.Config = ""
	}
	if errors.Is(m.logErr, ErrNoLog) {
		p.Match = Unknown
	}
	return p
}

// phase has the states of the servers a and b. The zero value of lasts means one second.
type phase struct {
	a, b  fakeMember
	lasts time.Duration
}

// fakeEnsemble goes through phases in virtual time, and stays in the last one.
type fakeEnsemble struct {
	start  time.Time
	phases []phase
}

func newFakeClient(t *testing.T, phases ...phase) *Client {
	// The offset keeps the changes apart from the timers of a job.
	e := fakeEnsemble{time.Now().Add(-10 * time.Millisecond), phases}
	return must.Get(NewClient(ClientOptions{
		Servers:    []string{"test://a", "test://b"},
		Transports: map[string]http.RoundTripper{"test": e},
	}))(t)
}

func (e fakeEnsemble) member(host string) (fakeMember, proto.ServerID) {
	var now phase
	end := e.start
	for _, now = range e.phases {
		end = end.Add(cmp.Or(now.lasts, time.Second))
		if time.Now().Before(end) {
			break
		}
	}
	if host == "a" {
		return now.a, 1
	}
	return now.b, 2
}

func (e fakeEnsemble) RoundTrip(req *http.Request) (*http.Response, error) {
	if m, _ := e.member(req.URL.Hostname()); m.zxid == 0 {
		return nil, errors.New("connection refused")
	}
	r, w := io.Pipe()
	go func() {
		frames := NewWriter(w)
		if err := e.respond(req, frames); err != nil && req.Context().Err() == nil {
			_ = frames.Fail(err)
		}
		w.CloseWithError(context.Cause(req.Context()))
	}()
	return &http.Response{Header: http.Header{"Content-Type": {ContentType}}, Body: r}, nil
}

func (e fakeEnsemble) respond(req *http.Request, w *Writer) error {
	ctx, host := req.Context(), req.URL.Hostname()
	n, _ := strconv.ParseInt(req.URL.Query().Get("zxid"), 0, 64)
	after := proto.Zxid(n)
	m, id := e.member(host)
	if m.hangs {
		<-ctx.Done()
		return nil
	}
	switch path.Base(req.URL.Path) {
	case "position":
		if m.positionErr != nil {
			return m.positionErr
		}
		p := m.position(id)
		if after == 0 {
			p.Match = Unknown
		}
		return w.Position(p)
	case "snapshot":
		if m.noLeader && after != m.zxid {
			return errNoLeader
		}
		if !sleep.For(ctx, m.snapshotDelay) || m.snapshotErr != nil {
			return m.snapshotErr
		}
		err := storage.EncodeSnapshot(w.Znodes(ctx), replica.New(replica.Options{}).Image())
		return cmp.Or(err, w.Position(m.position(id)))
	}
	for ; m.logErr == nil; m, _ = e.member(host) {
		if m.noLeader || m.zxid < after || m.position(id).Match != Same {
			return errNoLeader
		}
		for ; after < m.zxid; after++ {
			_ = w.Txn(sessionTxn(after + 1)) // Position returns the error
		}
		err := w.Position(m.position(id))
		if err != nil || req.URL.Query().Get("follow") != "true" {
			return err
		}
		if !sleep.For(ctx, 250*time.Millisecond) {
			return nil
		}
	}
	return m.logErr
}

// ensembleDir returns a directory with a backup of the fake ensemble, from zxid 3 to 5.
func ensembleDir(t *testing.T) string {
	d := &Dir{Path: t.TempDir()}
	b := addBackup(t, d, 3, 4, 5)
	b.Last.Config, b.Last.Serving = threeMembers, true
	require.NoError(t, b.SaveManifest())
	return d.Path
}

// fakeJob returns a job for a copy of dir, which keeps one backup.
func fakeJob(t *testing.T, dir string, phases ...phase) *Job {
	j := &Job{
		Client:    newFakeClient(t, phases...),
		Path:      t.TempDir(),
		Keep:      1,
		Progress:  noProgress,
		Saved:     func(*Backup) {},
		LogSynced: func(*Backup, string) {},
		Warn:      func(error) {},
	}
	require.NoError(t, os.CopyFS(j.Path, os.DirFS(dir)))
	return j
}

// ranges checks the backups in a directory, and lists their zxids as in "3-5 +5-7". The plus marks
// a backup that continues the one before.
func ranges(t *testing.T, dir string) string {
	var list []string
	for _, b := range must.Get(List(dir))(t) {
		require.NoError(t, b.check(t.Context(), noProgress))
		text := fmt.Sprintf("%d-%d", int64(b.First.Zxid), int64(b.Last.Zxid))
		if b.Continues {
			text = "+" + text
		}
		list = append(list, text)
	}
	return strings.Join(list, " ")
}
