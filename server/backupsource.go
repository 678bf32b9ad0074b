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
	"sync"
	"time"

	"zebu/internal/data/backup"
	"zebu/internal/sys/sleep"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
)

var _ backup.Source = (*Server)(nil)

// backupInterval is the time between two groups of transactions for a backup. They are read from
// the log on disk, so a slow backup needs no queue and delays no write.
const backupInterval = 250 * time.Millisecond

var errNotInSync = errors.New("the server is not in sync with a leader")

// backupKey signs the token in a [backup.HistoryPoint]. A client cannot forge a token, so it cannot
// read the log before its snapshot.
var backupKey = sync.OnceValue(rand.Text)

// backupPosition is a position, and the generation of the history that it belongs to.
type backupPosition struct {
	backup.Position
	generation int64
}

func (s *Server) backupToken(generation int64, z proto.Zxid) string {
	mac := hmac.New(sha256.New, []byte(backupKey()))
	fmt.Fprintln(mac, s.start.UnixNano(), generation, z)
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// backupPosition returns the current position. If the server serves clients, everything up to it is
// committed. In that case, and for a survivor, it calls capture before it releases the state lock.
// capture may be nil.
func (s *Server) backupPosition(capture func()) (p backupPosition, err error) {
	p.ExtendedTypes, p.Emulate353TTL = s.cfg.Tree.ExtendedTypes, s.cfg.Tree.Emulate353TTL
	if !s.loop.do(func() error {
		s.state.Lock()
		defer s.state.Unlock()
		p.Zxid, p.Time = s.rep.Applied(), time.Now().UTC().Truncate(time.Millisecond)
		p.Epoch, p.Serving, p.generation = p.Zxid.Epoch(), true, s.store.Generation()
		if e := s.ensemble; e != nil {
			accepted, _ := e.m.Epochs()
			p.Epoch, p.Server, p.Config = max(p.Epoch, accepted), s.cfg.Quorum.ServerID, e.m.Config().String()
			p.Serving, p.Leader = e.m.Serving(), e.m.State() == proto.Leading
			p.WholeLog = e.m.HasWholeLog()
			p.MajorityDown = p.WholeLog && e.m.MajorityIsDown()
		}
		if store := s.rep.Etcd(); store != nil {
			p.Revision = store.Revision() + int64(s.rep.EtcdWaiting())
			p.Serving = p.Serving && s.rep.EtcdWaiting() == 0 && store.Applied() <= p.Zxid
		}
		if (p.Serving || p.WholeLog) && capture != nil {
			capture()
		}
		return nil
	}) {
		return p, errStopping
	}
	p.Token = s.backupToken(p.generation, p.Zxid)
	return p, nil
}

// runBackup checks the client's permissions and calls f. The context of f also ends when the server
// stops. f must call authorize between taking a position and sending its data, because the data may
// have been written after the client has lost its permissions.
func (s *Server) runBackup(
	ctx context.Context, r *backup.Request, f func(ctx context.Context, authorize func() error) error,
) error {
	if s.keysDiffer() {
		return errKeysDiffer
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
	case <-s.stopped:
		cancel(errStopping)
		if err := <-done; !errors.Is(err, context.Canceled) {
			return err
		}
		return errStopping
	}
}

// SendPosition implements [backup.Source].
func (s *Server) SendPosition(ctx context.Context, r *backup.Request, w *backup.Writer) error {
	return s.runBackup(ctx, r, func(ctx context.Context, _ func() error) error {
		p, err := s.backupPosition(nil)
		if err != nil {
			return err
		}
		if p.Match, err = s.checkPosition(ctx, &p, r.After); err != nil {
			return err
		}
		return w.Position(&p.Position)
	})
}

// SendSnapshot implements [backup.Source].
func (s *Server) SendSnapshot(ctx context.Context, r *backup.Request, w *backup.Writer) error {
	return s.runBackup(ctx, r, func(ctx context.Context, authorize func() error) error {
		var img *replica.Image
		var keys *sharedKeySpace
		var logged []replica.EtcdTxn
		p, err := s.backupPosition(func() {
			img, keys, logged = s.rep.Image(), s.shareKeySpace(), s.rep.EtcdTail()
		})
		if err != nil {
			return err
		}
		var view mvcc.View
		if keys != nil {
			if view = keys.take(); view == nil {
				return errStopping
			}
			defer view.Close()
		}
		if asSurvivor := p.WholeLog && r.After.Zxid == p.Zxid; !p.Serving && !asSurvivor {
			return errNotInSync
		}
		if err := authorize(); err != nil {
			return err
		}
		lowerPriority()
		if p.Txn, err = s.txnHash(ctx, &p, p.Zxid); err != nil {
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

// shareKeySpace returns the current etcd key space, or nil if there is none. The caller holds the
// state lock.
func (s *Server) shareKeySpace() *sharedKeySpace {
	if s.etcd == nil || s.etcd.space == nil {
		return nil
	}
	p, sh := s.etcd.space, &sharedKeySpace{e: s.etcd, ready: make(chan mvcc.View, 1)}
	s.etcd.commitThen(takeAll(p.store.ForceTake), func() { sh.ready <- p.backend.View() })
	return sh
}

// SendLog implements [backup.Source].
func (s *Server) SendLog(ctx context.Context, r *backup.Request, w *backup.Writer) error {
	return s.runBackup(ctx, r, func(ctx context.Context, authorize func() error) error {
		first, err := s.backupPosition(nil)
		if err != nil || !first.Serving || first.Zxid < r.After.Zxid {
			return cmp.Or(err, errNotInSync)
		}
		if match, err := s.checkPosition(ctx, &first, r.After); err != nil || match != backup.Same {
			return cmp.Or(err, backup.ErrNoLog)
		}
		cursor := s.store.CursorAfter(r.After.Zxid)
		for {
			p, err := s.backupPosition(nil)
			if err != nil || !p.Serving {
				return cmp.Or(err, errNotInSync)
			}
			if p.generation != first.generation {
				return errHistoryReplaced
			}
			if err := authorize(); err != nil {
				return err
			}
			if err := s.sendTxns(ctx, cursor, &p, r.OnlyAs, w); err != nil || !r.Follow {
				return err
			}
			if !sleep.For(ctx, backupInterval) {
				return ctx.Err()
			}
		}
	})
}

var errHistoryReplaced = errors.New("the server has replaced its history")

// errProtectedTxn makes a client continue with a new snapshot, if the present tree allows that.
var errProtectedTxn = fmt.Errorf("%w: it has a znode that this client may not read",
	backup.ErrNoLog)

// sendTxns sends the transactions up to p, and then p. If onlyAs is not nil, it stops before an ACL
// that shuts these identities out: the node may be gone by now, but the log has its data.
func (s *Server) sendTxns(
	ctx context.Context, c *storage.Cursor, p *backupPosition, onlyAs []proto.ID, w *backup.Writer,
) error {
	if err := s.awaitLogged(ctx, p, p.Zxid); err != nil {
		return err
	}
	err := c.Read(p.Zxid, func(txn []byte) error {
		if onlyAs != nil && !s.mayReadTxn(txn, onlyAs) {
			return errProtectedTxn
		}
		return w.Txn(txn)
	})
	_, damaged := storage.CorruptionReason(err)
	switch {
	case s.store.Generation() != p.generation:
		return errHistoryReplaced
	case damaged || errors.Is(err, storage.ErrGap):
		return fmt.Errorf("%w: %w", backup.ErrNoLog, err)
	case err != nil:
		return err
	}
	return w.Position(&p.Position)
}

func (s *Server) mayReadTxn(txn []byte, ids []proto.ID) bool {
	s.state.RLock()
	defer s.state.RUnlock()
	return s.rep.Tree().MayReadTxn(txn, ids)
}

// awaitLogged waits until z is durable here. A member applies a transaction as soon as a quorum has
// logged it.
func (s *Server) awaitLogged(ctx context.Context, p *backupPosition, z proto.Zxid) error {
	for s.store.Log().Last() < z {
		if s.store.Generation() != p.generation {
			return errHistoryReplaced
		}
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
	}
	return nil
}

// checkPosition reports whether the history up to p contains a.
func (s *Server) checkPosition(ctx context.Context, p *backupPosition, a backup.HistoryPoint) (backup.Match, error) {
	if hmac.Equal([]byte(a.Token), []byte(s.backupToken(p.generation, a.Zxid))) {
		return backup.Same, nil
	}
	if a.Txn == "" || a.Zxid <= 0 || a.Zxid > p.Zxid {
		return backup.Unknown, nil
	}
	switch hash, err := s.txnHash(ctx, p, a.Zxid); {
	case err != nil || hash == "":
		return backup.Unknown, err
	case hash == a.Txn:
		return backup.Same, nil
	}
	return backup.Different, nil
}

// txnHash returns the hash of transaction z, or "" if it cannot be read from the logs. z must not
// be after p.
func (s *Server) txnHash(ctx context.Context, p *backupPosition, z proto.Zxid) (hash string, err error) {
	if err := s.awaitLogged(ctx, p, z); err != nil {
		return "", err
	}
	// A damaged log must not prevent a snapshot.
	_ = s.store.CursorAfter(z-1).Read(z, func(txn []byte) error {
		hash = backup.TxnHash(txn)
		return nil
	})
	return hash, nil
}
