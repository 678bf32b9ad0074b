package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/internal/sys/vfs"
)

// stopTimeout is how long a job that is stopped waits for the last transactions.
const stopTimeout = 15 * time.Second

// gapInterval is the least time between two snapshots that are taken because the log cannot be
// continued. A server with a damaged log would otherwise fill the directory.
const gapInterval = time.Minute

// gapTimeout is how long a job looks for the log while some servers do not serve. After an
// election, the server that has it may be the last one to serve again.
const gapTimeout = 10 * time.Second

// logTimeout is how long a log may stall before the job uses another member. A healthy server
// sends a position four times per second.
const logTimeout = 2 * time.Second

// Job writes backups to a directory. All its callbacks except Locked, CheckCopy and Durable must
// be set.
type Job struct {
	Client *Client
	Path   string
	Keep   int // number of backups to keep; 0 for all
	// Survivor allows a server without a leader, even if it cannot tell that the majority is down.
	Survivor bool

	Follow        bool          // store transactions until the context ends
	SnapshotEvery time.Duration // needs Follow; 0 means never

	Progress  Progress
	Locked    func()                         // no other job can write to the directory
	Saved     func(*Backup)                  // a snapshot is durable
	LogSynced func(b *Backup, server string) // the log is durable up to b.Last
	Warn      func(error)                    // the job continues after this error
	// CheckCopy is called after LogSynced. An error makes the job start a new backup.
	CheckCopy func(*Backup) error
	// Durable gets the time of the newest state in the directory, also during a snapshot.
	Durable func(time.Time)

	dir     *Dir
	current *Backup       // the backup whose log can be continued, or nil
	lastGap time.Time     // when a gap or badCopy last led to a snapshot
	missed  time.Time     // since when no server has had the log, or zero
	stalled string        // its log has just timed out, so this server is tried last
	timeout time.Duration // replaces logTimeout until the log continues
	badCopy error         // the last result of CheckCopy
	started bool          // a server has sent a snapshot or continued the log
	warning string        // the last warning, which is not repeated until the log continues
}

// Run takes a snapshot, or follows the log. It returns the newest backup.
func (j *Job) Run(ctx context.Context) (*Backup, error) {
	lock, err := lockDir(j.Path)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if j.dir, err = readDir(j.Path); err != nil {
		return nil, err
	}
	for _, path := range j.dir.Incomplete {
		if err := vfs.RemoveAll(path); err != nil {
			return nil, err
		}
	}
	if j.Locked != nil {
		j.Locked()
	}
	if j.Follow {
		err = j.follow(ctx)
	} else {
		err = j.once(ctx)
	}
	return j.dir.newest(), err
}

// follow repeats step. After the first success it tolerates all errors that can go away.
func (j *Job) follow(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if c := j.Client; c.discover != nil {
		wg.Go(func() { c.discover(ctx, c.addServer) })
	}
	if b := j.dir.newest(); b != nil {
		switch err := b.check(ctx, j.Progress); {
		case err == nil:
			j.current = b
		case errors.Is(err, ErrCorrupt):
			j.warn(fmt.Errorf("taking a new snapshot: %w", err))
		default:
			return err
		}
	}
	for {
		switch err := j.step(ctx); {
		case err == nil:
		case !j.started && j.stalled == "", isFatal(err):
			return err
		case ctx.Err() != nil:
			return j.finish(ctx)
		default:
			j.warn(fmt.Errorf("trying again: %w", err))
			sleep.For(ctx, retryPause) // the next step fails if ctx has ended
		}
	}
}

func isFatal(err error) bool {
	return isFileError(err) || errors.Is(err, ErrDenied) || errors.Is(err, ErrOtherEnsemble) ||
		errors.Is(err, ErrTwoHistories)
}

func (j *Job) warn(err error) {
	if err.Error() != j.warning {
		j.warning = err.Error()
		j.Warn(err)
	}
}

// finish stores the transactions that were committed until the job was stopped.
func (j *Job) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	_, err := j.catchUp(ctx, j.dir.newest())
	return err
}

// catchUp continues the log of b up to now. It returns only errors of the local files, and warns of
// others.
func (j *Job) catchUp(ctx context.Context, b *Backup) (done bool, _ error) {
	servers, err := j.servers(ctx, b)
	if err == nil {
		err = j.copyLog(ctx, servers, b, false)
	}
	if err == nil || isFileError(err) {
		return err == nil, err
	}
	j.warn(fmt.Errorf("%s may be missing transactions after zxid %v: %w", b.Path, b.Last.Zxid, err))
	return false, nil
}

func (j *Job) servers(ctx context.Context, b *Backup) ([]serverPosition, error) {
	s, err := j.queryPositions(ctx, b, j.Follow)
	if err != nil {
		return nil, err
	}
	list, err := s.serving(b)
	// The local socket needs no credentials, and one server is enough for a single backup.
	isExpected := !j.Follow && s.onlyDenied && !j.Client.hasCredentials()
	if err == nil && s.failures != nil && !j.started && !isExpected {
		j.warn(fmt.Errorf("using the other servers: %w", s.failures))
	}
	if err != nil && !j.Follow {
		j.skipSilentServers(s.silent)
	}
	if i := slices.IndexFunc(list, func(a serverPosition) bool { return a.url == j.stalled }); i >= 0 {
		list = slices.Concat(list[:i], list[i+1:], list[i:i+1])
	}
	return list, err
}

// step follows the log until a snapshot is necessary, and then takes that snapshot.
func (j *Job) step(ctx context.Context) error {
	start := time.Now()
	servers, err := j.servers(ctx, j.dir.newest())
	if err != nil {
		return err
	}
	previous, gap, listed := j.current, false, time.Now()
	if previous != nil {
		switch err := j.copyLog(ctx, servers, previous, true); {
		case errors.Is(err, ErrNoLog) && j.acceptsGap(len(servers), start):
			j.warn(fmt.Errorf("taking a new snapshot; the states between zxid %v and that "+
				"snapshot cannot be restored: %w", previous.Last.Zxid, err))
			gap = true
		case err != nil:
			return err
		case j.badCopy != nil:
			j.warn(fmt.Errorf("taking a new snapshot: %w", j.badCopy))
		}
		if !gap || time.Since(listed) > logTimeout { // the list may be a day old
			if servers, err = j.servers(ctx, j.current); err != nil {
				return err
			}
		}
	}
	j.checkContinuity(servers)
	if previous != nil && !gap {
		err = j.snapshotBesideLog(ctx, servers, previous)
	} else {
		err = j.Client.snapshot(ctx, servers, j.dir, j.Progress)
	}
	if err != nil {
		return err
	}
	j.current, j.started = j.dir.newest(), true
	j.Saved(j.current)
	if previous != nil && !gap { // leave no gap before the new snapshot
		// The manifest gets this with the first part of the new log.
		j.current.Continues, err = j.catchUp(context.WithoutCancel(ctx), previous)
		if err != nil {
			return err
		}
	}
	if gap || j.badCopy != nil {
		j.lastGap, j.badCopy = time.Now(), nil
		return nil // a fault must not remove the older backups
	}
	return j.dir.removeOld(j.Keep)
}

// checkContinuity warns if a rollback of the servers since the last backup would go unnoticed.
func (j *Job) checkContinuity(servers []serverPosition) {
	b := j.dir.newest()
	j.dir.unverified = b != nil && b.Last.Zxid > 0 &&
		!slices.ContainsFunc(servers, func(a serverPosition) bool { return a.Match == Same })
	if j.dir.unverified {
		j.warn(fmt.Errorf("cannot verify that the ensemble continues %s: no server's log has zxid "+
			"%v; if the servers were rolled back, use a new directory", b.Path, b.Last.Zxid))
	}
}

// snapshotBesideLog takes a snapshot, which may take minutes, and continues the log of b meanwhile.
func (j *Job) snapshotBesideLog(ctx context.Context, servers []serverPosition, b *Backup) error {
	following, stop := context.WithCancel(ctx)
	growing := *b // the snapshot reads b
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; sleep.For(following, retryPause); i++ {
			// The next request for this log reports an error that lasts.
			_ = j.requestLog(following, servers[i%len(servers)].url, &growing, true,
				func() bool { return true })
		}
	})
	err := j.Client.snapshot(ctx, servers, j.dir, j.Progress)
	stop()
	wg.Wait()
	*b = growing
	return err
}

// acceptsGap reports whether to take a snapshot now, after this many servers lacked the log.
func (j *Job) acceptsGap(asked int, askedAt time.Time) bool {
	if j.started && asked < len(j.Client.knownServers()) {
		j.missed = cmp.Or(j.missed, askedAt)
		if time.Since(j.missed) < gapTimeout {
			return false
		}
	}
	return time.Since(j.lastGap) >= gapInterval
}

// requestLog continues the log of b from one server. Each timeout doubles the next one, so that the
// job makes progress even if all servers are slow.
func (j *Job) requestLog(
	ctx context.Context, server string, b *Backup, follow bool, more func() bool,
) error {
	q := call{server: server, route: "log", after: b.Last.HistoryPoint, follow: follow}
	q.timeout = func() time.Duration {
		if len(j.Client.knownServers()) == 1 {
			return readTimeout
		}
		return cmp.Or(j.timeout, logTimeout)
	}
	err := j.Client.do(ctx, q, func(r *frameReader) error {
		return b.receiveLog(r, func() bool {
			j.stalled, j.timeout = "", 0
			if j.Durable != nil {
				j.Durable(b.Last.Time)
			}
			return more()
		})
	})
	if errors.Is(err, errSilent) {
		j.stalled, j.timeout = server, min(2*q.timeout(), readTimeout)
	}
	return err
}

// copyLog continues the log of b from the first server that can. With follow, it returns nil when a
// snapshot is due. The error wraps ErrNoLog only if none of the servers has the log.
func (j *Job) copyLog(ctx context.Context, servers []serverPosition, b *Backup, follow bool) error {
	var noLog, failures error
	for _, a := range servers {
		continued := false
		err := j.requestLog(ctx, a.url, b, follow, func() bool {
			continued, j.started, j.warning, j.missed = true, true, "", time.Time{}
			if !follow {
				return false
			}
			j.LogSynced(b, a.url)
			if j.CheckCopy != nil && time.Since(j.lastGap) >= gapInterval {
				j.badCopy = j.CheckCopy(b)
			}
			return j.badCopy == nil &&
				(j.SnapshotEvery == 0 || b.Last.Time.Sub(b.First.Time) < j.SnapshotEvery)
		})
		switch {
		case errors.Is(err, ErrNoLog):
			noLog = errors.Join(noLog, err)
		case err == nil, continued, isFatal(err):
			return err
		default:
			failures = errors.Join(failures, err)
		}
	}
	return cmp.Or(failures, noLog)
}
