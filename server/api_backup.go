package server

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/state"
	"zebu/storage"
	"zebu/storage/backup"
)

// backupAPI implements [backup.Source].
type backupAPI struct {
	env   *env.Env
	store *storage.Store
	state *state.State
	keys  *keyspace.Service
	loop  *loopHandle

	snapshots *snapshotter
}

// backupInterval is the time between two groups of transactions for a backup. They are read from
// the log on disk, so a slow backup needs no queue and delays no write.
const backupInterval = 250 * time.Millisecond

// backupKey signs the token in a [backup.HistoryPoint]. A client cannot forge a token, so it cannot
// read the log before its snapshot.
var backupKey = sync.OnceValue(rand.Text)

// backupPosition is a position, and the generation of the history that it belongs to.
type backupPosition struct {
	backup.Position
	generation int64
}

func (a *backupAPI) backupToken(generation int64, z proto.Zxid) string {
	mac := hmac.New(sha256.New, []byte(backupKey()))
	fmt.Fprintln(mac, a.env.Start.UnixNano(), generation, z)
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// backupPosition returns the current position. If the server serves clients, everything up to it is
// committed. In that case, and for a survivor, it calls capture before it releases the state lock.
// capture may be nil.
func (a *backupAPI) backupPosition(capture func(*replica.Replica)) (p backupPosition, err error) {
	a.snapshots.keepLogsForBackup()
	tree := &a.env.Config.Tree
	p.ExtendedTypes, p.Emulate353TTL = tree.ExtendedTypes, tree.Emulate353TTL
	var applyErr error
	running := a.loop.doOrStop(func(s loopState) error {
		r := a.state.Lock()
		defer a.state.Unlock()
		if capture != nil { // applying the tail can cost this server its client connections
			applyErr = s.applyTail()
		}
		if applyErr != nil {
			return applyErr
		}
		a.readPosition(s, &p)
		if (p.Serving || p.WholeLog) && capture != nil {
			capture(r)
		}
		return nil
	})
	if !running || applyErr != nil {
		return p, env.ErrStopping
	}
	p.Token = a.backupToken(p.generation, p.Zxid)
	return p, nil
}

// awaitEarlyCommits waits until a leader has applied all that its followers may have acknowledged
// by now, or has lost its role.
func (a *backupAPI) awaitEarlyCommits(ctx context.Context) error {
	for goal, isApplied := proto.Zxid(math.MaxInt64), true; ; {
		running := a.loop.doOrStop(func(s loopState) error {
			if m := s.member; m != nil {
				goal = min(goal, m.Precommitted())
				isApplied = s.replica.Applied() >= goal
			}
			return nil
		})
		if !running || isApplied {
			return nil
		}
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// readPosition runs in the loop, with the state lock held.
func (a *backupAPI) readPosition(s loopState, p *backupPosition) {
	r := s.replica
	p.Zxid, p.Time = r.LastLogged(), time.Now().UTC().Truncate(time.Millisecond)
	p.Epoch, p.Serving, p.generation = p.Zxid.Epoch(), true, a.store.Generation()
	p.Ensemble = r.EnsembleID()
	if m := s.member; m != nil {
		accepted, _ := m.Epochs()
		p.Epoch = max(p.Epoch, accepted)
		p.Server, p.Config = a.env.Config.Quorum.ServerID, m.Config().String()
		p.Serving, p.Leader = m.Serving(), m.State() == proto.Leading
		p.WholeLog = m.HasWholeLog()
		p.MajorityDown = p.WholeLog && m.MajorityIsDown()
	}
	if store := r.Etcd(); store != nil {
		p.Revision = store.Revision() + int64(r.EtcdWaiting())
		p.Serving = p.Serving && r.EtcdWaiting() == 0 && store.Applied() <= p.Zxid
	}
}

// runBackup checks the client's permissions and calls f. The context of f also ends when the server
// stops. f must call authorize between taking a position and sending its data, because the data may
// have been written after the client has lost its permissions.
func (a *backupAPI) runBackup(
	ctx context.Context, r *backup.Request,
	f func(ctx context.Context, authorize func() error) error,
) error {
	if a.keys.Differs() {
		return keyspace.ErrNoBackup
	}
	if err := r.Authorize(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := make(chan error, 1)
	go func() { done <- f(ctx, r.Authorize) }()
	select {
	case err := <-done:
		return err
	case <-a.env.Stopped():
		cancel(env.ErrStopping)
		if err := <-done; !errors.Is(err, context.Canceled) {
			return err
		}
		return env.ErrStopping
	}
}

// SendPosition implements [backup.Source].
func (a *backupAPI) SendPosition(ctx context.Context, r *backup.Request, w *backup.Writer) error {
	return a.runBackup(ctx, r, func(ctx context.Context, _ func() error) error {
		p, err := a.backupPosition(nil)
		if err != nil {
			return err
		}
		if p.Match, err = a.checkPosition(ctx, &p, r.After); err != nil {
			return err
		}
		return w.Position(&p.Position)
	})
}

// SendSnapshot implements [backup.Source].
func (a *backupAPI) SendSnapshot(ctx context.Context, r *backup.Request, w *backup.Writer) error {
	return a.runBackup(ctx, r, func(ctx context.Context, authorize func() error) error {
		if err := a.awaitEarlyCommits(ctx); err != nil {
			return err
		}
		var img *replica.Image
		var keys *keyspace.Transfer
		var logged []replica.EtcdTxn
		p, err := a.backupPosition(func(rep *replica.Replica) {
			img, keys, logged = rep.Image(), a.keys.TransferAll(), rep.EtcdTail()
		})
		if err != nil {
			return err
		}
		var view mvcc.View
		if keys != nil {
			view = keys.Take()
			if view == nil {
				return env.ErrStopping
			}
			defer view.Close()
		}
		if asSurvivor := p.WholeLog && r.After.Zxid == p.Zxid; !p.Serving && !asSurvivor {
			return health.ErrNotInSync
		}
		if err := authorize(); err != nil {
			return err
		}
		if p.Txn, err = a.txnHash(ctx, &p, p.Zxid); err != nil {
			return err
		}
		if err := storage.EncodeSnapshot(w.Znodes(ctx), img); err != nil {
			return err
		}
		if view != nil {
			if err := mvcc.WriteImage(w.Etcd(ctx), view); err != nil {
				return err
			}
		}
		for _, t := range logged {
			if err := w.Logged(t); err != nil {
				return err
			}
		}
		return w.Position(&p.Position)
	})
}

// SendLog implements [backup.Source].
func (a *backupAPI) SendLog(ctx context.Context, r *backup.Request, w *backup.Writer) error {
	return a.runBackup(ctx, r, func(ctx context.Context, authorize func() error) error {
		if err := a.awaitEarlyCommits(ctx); err != nil {
			return err
		}
		first, err := a.backupPosition(nil)
		if err != nil || !first.Serving || first.Zxid < r.After.Zxid {
			return cmp.Or(err, health.ErrNotInSync)
		}
		if match, err := a.checkPosition(ctx, &first, r.After); err != nil || match != backup.Same {
			return cmp.Or(err, backup.ErrNoLog)
		}
		cursor := a.store.CursorAfter(r.After.Zxid)
		for {
			p, err := a.backupPosition(nil)
			if err != nil || !p.Serving {
				return cmp.Or(err, health.ErrNotInSync)
			}
			if p.generation != first.generation {
				return errHistoryReplaced
			}
			if err := authorize(); err != nil {
				return err
			}
			if err := a.sendTxns(ctx, cursor, &p, w); err != nil || !r.Follow {
				return err
			}
			if !sleep.For(ctx, backupInterval) {
				return ctx.Err()
			}
		}
	})
}

var errHistoryReplaced = errors.New("the server has replaced its history")

// sendTxns sends the transactions up to p, and then p.
func (a *backupAPI) sendTxns(
	ctx context.Context, c *storage.Cursor, p *backupPosition, w *backup.Writer,
) error {
	if err := a.awaitLogged(ctx, p, p.Zxid); err != nil {
		return err
	}
	err := c.Read(p.Zxid, w.Txn)
	_, damaged := storage.CorruptionReason(err)
	switch {
	case a.store.Generation() != p.generation:
		return errHistoryReplaced
	case damaged || errors.Is(err, storage.ErrGap):
		return fmt.Errorf("%w: %w", backup.ErrNoLog, err)
	case err != nil:
		return err
	}
	return w.Position(&p.Position)
}

// awaitLogged waits until z is durable here. A member applies a transaction as soon as a quorum has
// logged it.
func (a *backupAPI) awaitLogged(ctx context.Context, p *backupPosition, z proto.Zxid) error {
	for a.store.Log().Last() < z {
		if a.store.Generation() != p.generation {
			return errHistoryReplaced
		}
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
	}
	return nil
}

// checkPosition reports whether the history up to p contains point.
func (a *backupAPI) checkPosition(
	ctx context.Context, p *backupPosition, point backup.HistoryPoint,
) (backup.Match, error) {
	if hmac.Equal([]byte(point.Token), []byte(a.backupToken(p.generation, point.Zxid))) {
		return backup.Same, nil
	}
	if point.Txn == "" || point.Zxid <= 0 || point.Zxid > p.Zxid {
		return backup.Unknown, nil
	}
	switch hash, err := a.txnHash(ctx, p, point.Zxid); {
	case err == nil && hash == "" && a.logSkips(p, point.Zxid):
		return backup.Skipped, nil
	case err != nil || hash == "":
		return backup.Unknown, err
	case hash == point.Txn:
		return backup.Same, nil
	}
	return backup.Different, nil
}

// logSkips reports whether the logs prove that z is not in the history up to p.
func (a *backupAPI) logSkips(p *backupPosition, z proto.Zxid) bool {
	span, err := a.store.SpanAround(z, min(p.Zxid, a.store.Log().Last()), math.MaxInt64)
	return err == nil && span.Prev < z && span.Next > z && a.store.Generation() == p.generation
}

// txnHash returns the hash of transaction z, or "" if it cannot be read from the logs. z must not
// be after p.
func (a *backupAPI) txnHash(
	ctx context.Context, p *backupPosition, z proto.Zxid,
) (hash string, err error) {
	if err := a.awaitLogged(ctx, p, z); err != nil {
		return "", err
	}
	// A damaged log must not prevent a snapshot.
	_ = a.store.CursorAfter(z-1).Read(z, func(txn []byte) error {
		hash = backup.TxnHash(txn)
		return nil
	})
	return hash, nil
}
