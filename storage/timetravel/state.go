package timetravel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/znode"
)

func (d *dataDir) State(
	ctx context.Context, t backup.Target, etcd bool, _ backup.Progress,
) (*State, error) {
	f := finder{target: t, end: t}
	var clockWarning string
	if t.Time != nil {
		times := timeReader{backup.Timeline{Target: *t.Time}}
		if err := d.Read(ctx, &times); err != nil {
			return nil, err
		}
		z, warning, err := times.Find() // without a state, all transactions are after z
		if err != nil && !errors.Is(err, backup.ErrNoState) {
			return nil, err
		}
		f.end, clockWarning = backup.Target{Zxid: &z}, warning
	}
	if err := d.Read(ctx, &f); err != nil {
		return nil, err
	}
	switch {
	case t.Zxid != nil && (f.run == nil || f.zxid != *t.Zxid):
		return nil, fmt.Errorf("the logs of %s do not contain zxid %v", d.path, *t.Zxid)
	case f.run == nil && f.first.IsZero():
		return nil, fmt.Errorf("the logs of %s contain no transaction", d.path)
	case f.run == nil:
		return nil, fmt.Errorf("the logs of %s begin at %s", d.path, backup.FormatTime(f.first))
	case f.gap != nil && (t.Time == nil || f.gap.Damage != nil):
		return nil, fmt.Errorf("%v; the last state before that has zxid %v", f.gap, f.zxid)
	}
	s := &State{Zxid: f.zxid, Time: f.time, ClockWarning: clockWarning}
	s.MayBeUncommitted = f.zxid == f.last && d.MayBeUncommitted(f.zxid, f.time, f.time)
	if t.Time != nil && f.passed && f.gap == nil {
		s.Time = *t.Time
	}
	if etcd {
		return s, d.loadKeys(ctx, s, f.run)
	}
	return s, d.loadTree(ctx, s, f.runFirst)
}

// timeReader is a [Reader] that fills a timeline.
type timeReader struct{ backup.Timeline }

func (*timeReader) Begin(*Run) error { return nil }

func (*timeReader) Gap(Gap) error { return nil }

func (r *timeReader) Txn(rec *storage.Record) error {
	r.Add(rec.Header.Zxid, TimeOf(&rec.Header))
	return nil
}

// finder is a [Reader] that finds the transaction at a target.
type finder struct {
	target backup.Target
	end    backup.Target // the target, with a zxid in place of a time

	zxid     proto.Zxid
	time     time.Time
	run      *Run       // the run of that transaction; nil if there is none
	runFirst proto.Zxid // the first transaction of that run
	gap      *Gap       // follows the transaction directly, unless the target is a zxid

	current      *Run
	currentFirst proto.Zxid
	passed       bool      // a transaction was after the target
	first        time.Time // of the first transaction
	last         proto.Zxid
}

func (f *finder) Begin(r *Run) error {
	f.current, f.currentFirst = r, 0
	return nil
}

func (f *finder) Gap(g Gap) error {
	if !f.passed && f.target.Zxid == nil {
		f.gap = &g
	}
	return nil
}

func (f *finder) Txn(rec *storage.Record) error {
	z, at := rec.Header.Zxid, TimeOf(&rec.Header)
	if f.first.IsZero() {
		f.first = at
	}
	if f.currentFirst == 0 {
		f.currentFirst = z
		if want := f.target.Zxid; want != nil && *want == f.current.Before && *want != 0 {
			f.zxid, f.time, f.run, f.runFirst = *want, at, f.current, z
		}
	}
	f.last = z
	f.passed = f.passed || f.end.Excludes(&rec.Header)
	if !f.passed {
		f.zxid, f.time, f.run, f.runFirst, f.gap = z, at, f.current, f.currentFirst, nil
	}
	return nil
}

// replay calls apply for the transactions after one zxid, up to another.
func replay(
	ctx context.Context, s Source, after, through proto.Zxid, apply func(*storage.Record) error,
) error {
	if after >= through {
		return nil
	}
	err := s.Read(ctx, &replayer{after, through, apply})
	switch {
	case err == nil:
		return fmt.Errorf("the logs do not contain %v", through)
	case errors.Is(err, ErrStop):
		return nil
	}
	return err
}

// replayer is the [Reader] of replay. It checks the zxids again, because a running server can purge
// and truncate its logs.
type replayer struct {
	last, through proto.Zxid
	apply         func(*storage.Record) error
}

func (*replayer) Begin(*Run) error { return nil }

func (r *replayer) Gap(g Gap) error {
	if g.After > r.last || (g.After == r.last && g.Before != r.last+1) {
		return errors.New(g.String())
	}
	return nil
}

func (r *replayer) Txn(rec *storage.Record) error {
	z := rec.Header.Zxid
	if z <= r.last {
		return nil
	}
	if !storage.Follows(r.last, z) || z > r.through {
		return errors.New(Gap{After: r.last, Before: z}.String())
	}
	r.last = z
	if err := r.apply(rec); err != nil || z < r.through {
		return err
	}
	return ErrStop
}

// loadTree sets the tree of s, from the newest snapshot that the run with the transaction first
// continues.
func (d *dataDir) loadTree(ctx context.Context, s *State, first proto.Zxid) error {
	var problems error
	for _, f := range slices.Backward(d.snapshots) {
		if f.zxid > s.Zxid || (f.zxid < first && !storage.Follows(f.zxid, first)) {
			continue
		}
		options := znode.Options{ExtendedTypes: true, NoDigest: true}
		b := treeBuilder{loader: znode.NewLoader(options), live: &d.live}
		b.memory.limit, s.live = d.live.MaxBytes, d.live
		last, err := d.readSnapshot(f, &b)
		if errors.Is(err, ErrTooLarge) {
			return err
		}
		if err == nil && last <= s.Zxid {
			s.Tree, err = b.loader.Finish(f.zxid)
		}
		if s.Tree != nil {
			return replay(ctx, d, f.zxid, s.Zxid, s.applyToTree)
		}
		problems = errors.Join(problems, err)
		if f.zxid < first {
			break // the run lacks the transactions between an older snapshot and this one
		}
	}
	return errors.Join(fmt.Errorf("%s has no snapshot that leads to zxid %v: choose a later "+
		"state, or use a backup", d.path, s.Zxid), problems)
}

// applyToTree applies a transaction. It deletes new znodes that are not needed; skipping their
// creation would leave the sequence counters of their parents behind.
func (s *State) applyToTree(rec *storage.Record) error {
	var result, unused znode.Result
	err := s.Tree.Apply(&rec.Header, s.live.trim(rec.Header.Type, rec.Body), &result)
	for _, c := range result.Changes {
		if err == nil && c.Type == proto.EventNodeCreated && !s.live.needs(c.Path) {
			hdr := proto.TxnHeader{Type: proto.OpDelete, Zxid: rec.Header.Zxid}
			err = s.Tree.Apply(&hdr, (&proto.DeleteTxn{Path: c.Path}).Append(nil), &unused)
		}
	}
	memory := budget{limit: s.live.MaxBytes}
	return cmp.Or(err, memory.add(int(s.Tree.DataSize())+entrySize*s.Tree.NodeCount()))
}

// treeBuilder passes the ACLs and the nodes of a snapshot to a loader.
type treeBuilder struct {
	storage.NopBuilder
	loader *znode.Loader
	live   *Live
	memory budget
}

func (b *treeBuilder) AddACL(id int64, acl []proto.ACL) error {
	for _, a := range acl {
		if err := b.memory.add(entrySize + len(a.ID.ID)); err != nil {
			return err
		}
	}
	return b.loader.AddACL(id, acl)
}

func (b *treeBuilder) AddNode(path string, data []byte, acl int64, st *proto.StatPersisted) error {
	if !b.live.needs(path) {
		return nil
	}
	return cmp.Or(b.loader.AddNode(path, data, acl, st), b.memory.add(entrySize+len(path)+len(data)))
}

// loadKeys sets the etcd keys of s.
func (d *dataDir) loadKeys(ctx context.Context, s *State, run *Run) error {
	if run.Keys == nil {
		return fmt.Errorf("earlier etcd keys need a backup, because the logs of %s do not go back "+
			"to the first transaction", d.path)
	}
	keys, err := run.Keys(ctx)
	if err != nil {
		return err
	}
	err = replay(ctx, d, run.Before, s.Zxid, func(rec *storage.Record) (err error) {
		if rec.Header.Type == proto.OpEtcd {
			_, err = keys.Apply(rec)
		}
		return err
	})
	if err != nil {
		return errors.Join(err, keys.Close())
	}
	s.Keys, s.applyToKeys, s.close = keys.Store(), keys.Apply, keys.Close
	return nil
}
