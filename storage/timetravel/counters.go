package timetravel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
)

// LaterCounters returns the highest sequence counter that each znode of s has after that state, by
// path. If the source is one backup, it also reads those beside it. If a part is missing or
// unreadable, it returns the counters of the other parts, and an error for a warning.
func (s *State) LaterCounters(ctx context.Context, source Source) (map[string]int32, error) {
	if s.Tree == nil {
		return nil, nil
	}
	r := counterReader{counters: counters{state: s, highest: map[string]int32{}}, stopped: ctx.Err}
	r.after = s.Zxid
	var err error
	if b, ok := source.(backups); ok {
		b = b.withSiblings()
		err = cmp.Or(r.readBackups(ctx, b), b.unread)
	} else {
		err = source.Read(ctx, &r)
	}
	if err = cmp.Or(err, r.gap); err != nil {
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
	after   proto.Zxid // transactions up to this one are part of the state
	gap     error      // the last one after the state
}

func (r *counterReader) Gap(g Gap) error {
	if g.After >= r.state.Zxid {
		r.gap = errors.New(g.String())
	}
	return nil
}

// Begin reads the snapshot after a gap. If that is corrupt, the gap is only longer.
func (r *counterReader) Begin(run *Run) error {
	if r.gap != nil && run.Znodes != nil {
		_ = r.readSnapshot(run.Znodes)
	}
	return r.stopped()
}

// readSnapshot takes no counter from a corrupt snapshot. Only its end shows whether it is.
func (r *counterReader) readSnapshot(read func(storage.Builder) error) error {
	found := counters{state: r.state, highest: map[string]int32{}}
	if err := read(&found); err != nil {
		return err
	}
	for name, counter := range found.highest {
		r.raise(name, counter)
	}
	return nil
}

// readBackups reads all later logs, and each snapshot that the logs before it do not reach. From a
// fork on, it reads everything, because zxids do not show to which history a backup belongs.
// Overlaps do not change a maximum.
func (r *counterReader) readBackups(ctx context.Context, s backups) error {
	list := s.dir.Backups
	fork, warning := backup.FirstFork(list)
	known := r.state.Zxid // the counters at this zxid have been read
	for i, b := range list {
		if i >= fork {
			known, r.after = -1, -1
		} else if i+1 < len(list) && max(b.Last.Zxid, list[i+1].First.Zxid) <= r.state.Zxid {
			continue
		}
		var err error
		isAfterGap := b.First.Zxid > known
		if s.fetch != nil {
			if b, err = s.fetch(ctx, b, isAfterGap); b == nil {
				return err
			}
		}
		if isAfterGap {
			_ = r.Gap(Gap{After: known, Before: b.First.Zxid + 1})
			err = cmp.Or(err, r.readSnapshot(b.ReadZnodes))
		}
		if b.Last.Zxid > known {
			err = cmp.Or(err, b.ReadLog(ctx, r.Txn))
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			known = max(known, b.Last.Zxid)
		}
		warning = cmp.Or(warning, err)
	}
	return warning
}

func (r *counterReader) Txn(rec *storage.Record) error {
	if rec.Header.Zxid <= r.after {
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
