package timetravel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
)

// LaterCounters returns the highest sequence counter that each znode of s has after that state, by
// path. If a part of the source is missing or unreadable, it returns the counters of the other
// parts, and an error for a warning.
func (s *State) LaterCounters(ctx context.Context, source Source) (map[string]int32, error) {
	if s.Tree == nil {
		return nil, nil
	}
	var diverged error
	if b, ok := source.(backups); ok {
		for i, next := range b.dir.Backups[1:] {
			if a := b.dir.Backups[i]; a.Last.Zxid >= s.Zxid && backup.Diverged(a, next) {
				diverged = backup.ErrTwoHistories // the zxids that both have are read only once
			}
		}
		isEarlier := func(b *backup.Backup) bool { return b.Last.Zxid < s.Zxid }
		later := slices.DeleteFunc(slices.Clone(b.dir.Backups), isEarlier)
		source = backups{&backup.Dir{Backups: later}, b.fetch}
	}
	r := counterReader{counters: counters{state: s, highest: map[string]int32{}}, stopped: ctx.Err}
	err := source.Read(ctx, &r)
	if err = cmp.Or(err, r.gap, diverged); err != nil {
		err = fmt.Errorf("%s: %w", MayReuseNumbers, err)
	}
	return r.highest, err
}

// MayReuseNumbers begins the warning that not all later sequence counters are known.
const MayReuseNumbers = "sequence numbers that were issued after this state may be reused"

// counters collects the sequence counters of the znodes of a state.
type counters struct {
	storage.NopBuilder
	state   *State
	highest map[string]int32
}

func (c *counters) raise(name string, counter int32) {
	s := c.state
	isSaved := s.Tree.Lookup(name) != nil || (s.Deleted != nil && s.Deleted.Znodes[name] != nil)
	if isSaved && counter > c.highest[name] {
		c.highest[strings.Clone(name)] = counter
	}
}

func (c *counters) AddNode(name string, _ []byte, _ int64, st *proto.StatPersisted) error {
	c.raise(cmp.Or(name, "/"), st.Cversion)
	return nil
}

// counterReader is the [Reader] of LaterCounters.
type counterReader struct {
	counters
	stopped func() error
	gap     error // the last one after the state
}

func (r *counterReader) Gap(g Gap) error {
	if g.After >= r.state.Zxid {
		r.gap = errors.New(g.String())
	}
	return nil
}

// Begin reads the snapshot after a gap. Only its end shows whether it is corrupt.
func (r *counterReader) Begin(run *Run) error {
	if r.gap == nil || run.Znodes == nil {
		return nil
	}
	found := counters{state: r.state, highest: map[string]int32{}}
	if run.Znodes(&found) == nil { // otherwise the gap is only longer
		for name, counter := range found.highest {
			r.raise(name, counter)
		}
	}
	return r.stopped()
}

func (r *counterReader) Txn(rec *storage.Record) error {
	if rec.Header.Zxid <= r.state.Zxid {
		return nil
	}
	for _, op := range operations(rec) {
		switch d := proto.NewDecoder(op.Data); op.Type {
		case proto.OpCreate, proto.OpCreate2:
			var txn proto.CreateTxn
			txn.Decode(&d)
			r.raise(path.Dir(txn.Path), txn.ParentCVersion)
		case proto.OpCreateContainer, proto.OpCreateTTL: // the TTL follows the common fields
			var txn proto.CreateContainerTxn
			txn.Decode(&d)
			r.raise(path.Dir(txn.Path), txn.ParentCVersion)
		}
	}
	return nil
}
