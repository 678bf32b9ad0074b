package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"zebu/internal/sys/sleep"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// leaderAttempts is how often a single backup looks for a server with a leader.
const leaderAttempts = 4

// errNoLeader means that no server has a state that is known to be committed.
var errNoLeader = errors.New("no server is in sync with a leader")

// once takes one snapshot: from a server with a leader, or else from a survivor.
func (j *Job) once(ctx context.Context) error {
	err := j.step(ctx)
	for attempt := 1; errors.Is(err, errNoLeader) && attempt < leaderAttempts; attempt++ {
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
		err = j.step(ctx)
	}
	if !errors.Is(err, errNoLeader) {
		return err
	}
	s, queryErr := j.queryPositions(ctx, j.dir.newest(), false)
	if queryErr != nil {
		return queryErr
	}
	i := slices.IndexFunc(s.answers, func(a serverPosition) bool { return a.WholeLog })
	if i < 0 {
		return err
	}
	survivor := s.answers[i]
	if !survivor.MajorityDown && !j.Survivor {
		return fmt.Errorf("%w\nIf the quorum loss is permanent, use --survivor to save %s", err,
			survivor.url)
	}
	j.warn(fmt.Errorf("%s has no leader: the backup contains its entire log, but may be missing "+
		"writes that other members have, and may include unacknowledged writes", survivor.url))
	if err := j.Client.snapshot(ctx, []serverPosition{survivor}, j.dir, j.Progress); err != nil {
		return err
	}
	j.Saved(j.dir.newest())
	return nil // older backups stay, because this one may be worse
}

// skipSilentServers keeps the further attempts of once from waiting for silent servers again.
func (j *Job) skipSilentServers(silent []string) {
	for _, server := range silent {
		j.warn(fmt.Errorf("using the other servers: %s: %w", server, errNoPosition))
	}
	j.Client.mu.Lock()
	defer j.Client.mu.Unlock()
	j.Client.servers = slices.DeleteFunc(j.Client.servers, func(server string) bool {
		return slices.Contains(silent, server)
	})
}

// Logged writes an etcd transaction that the image of the key space does not contain.
func (w *Writer) Logged(t replica.EtcdTxn) error {
	return w.frame(kindLogged,
		append(binary.BigEndian.AppendUint64(nil, uint64(t.Zxid)), t.Record...))
}

func decodeLogged(data []byte) (replica.EtcdTxn, error) {
	if len(data) < 8 {
		return replica.EtcdTxn{}, unexpectedFrame(kindLogged, data)
	}
	z := proto.Zxid(binary.BigEndian.Uint64(data))
	return replica.EtcdTxn{Zxid: z, Record: slices.Clone(data[8:])}, nil
}

// applyLogged rewrites the etcd keys of a survivor's backup, so that they contain the transactions.
// The backup then has the same format as all others.
func (b *Backup) applyLogged(txns []replica.EtcdTxn) (err error) {
	keys, err := newKeySpace()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, keys.close()) }()
	f, err := os.Open(b.file(etcdName))
	if err != nil {
		return err
	}
	if err := errors.Join(keys.load(f), f.Close()); err != nil {
		return err
	}
	if err := keys.open(); err != nil {
		return err
	}
	for _, t := range txns {
		if _, err := keys.store.Replay(t.Zxid, t.Record); err != nil {
			return err
		}
		if err := keys.commitIfFull(); err != nil {
			return err
		}
	}
	if err := keys.commit(); err != nil {
		return err
	}
	b.Etcd, b.First.Revision = fileSum{}, keys.store.Revision()
	out, err := createPart(b.file(etcdName), &b.Etcd)
	if err != nil {
		return err
	}
	view := keys.backend.View()
	defer view.Close()
	return errors.Join(mvcc.WriteImage(out.w, view), out.close())
}
