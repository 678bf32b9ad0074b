package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/golang/snappy"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/znode"
)

// State is the state of both APIs at one zxid. The znodes are in memory, and the etcd keys are in a
// temporary directory until Close.
type State struct {
	Backup *Backup
	Time   time.Time // a time at which the ensemble had this state
	// ClockWarning says why this may not be the state at the time of the target, or is "".
	ClockWarning string

	rep  *replica.Replica
	keys *keySpace
}

// Load checks and reads the files that are needed for a target.
func (d *Dir) Load(ctx context.Context, t Target, progress Progress) (*State, error) {
	var clockWarning string
	if t.Time != nil {
		z, warning, err := d.zxidAt(ctx, *t.Time, progress)
		if err != nil {
			return nil, err
		}
		t.Zxid, clockWarning = &z, warning
	}
	b, err := d.Find(t)
	if err != nil {
		return nil, err
	}
	if err := b.checkSnapshot(ctx, progress); err != nil {
		return nil, err
	}
	s := &State{
		Backup:       b,
		Time:         b.First.Time,
		ClockWarning: clockWarning,
		rep: replica.New(replica.Options{
			Etcd: true,
			Znode: znode.Options{
				ExtendedTypes: b.Last.ExtendedTypes,
				Emulate353TTL: b.Last.Emulate353TTL,
			},
		}),
	}
	if s.keys, err = newKeySpace(); err != nil {
		return nil, err
	}
	if err := s.load(ctx, t, progress); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *State) load(ctx context.Context, t Target, progress Progress) error {
	b := s.Backup
	if err := b.readFile(ctx, znodesName, "Reading", progress, s.loadZnodes); err != nil {
		return err
	}
	if b.Etcd.Size > 0 {
		if err := b.readFile(ctx, etcdName, "Reading", progress, s.keys.load); err != nil {
			return err
		}
	}
	if err := s.keys.open(); err != nil {
		return err
	}
	s.rep.AttachEtcd(s.keys.store)
	if err := b.readLog(ctx, t, progress, s.apply); err != nil {
		return err
	}
	if t.Zxid != nil && *t.Zxid != s.Zxid() {
		return fmt.Errorf("no transaction has zxid %v; the last one before it is %v",
			*t.Zxid, s.Zxid())
	}
	if s.Zxid() == b.Last.Zxid {
		if got := s.keys.store.Revision(); b.Last.Revision > 0 && got != b.Last.Revision {
			return b.readError(logName,
				fmt.Errorf("it leads to etcd revision %d instead of %d", got, b.Last.Revision))
		}
		s.Time = b.Last.Time
	}
	if t.Time != nil && (s.Zxid() < b.Last.Zxid || t.Time.Before(b.Last.Time)) {
		s.Time = *t.Time
	}
	return s.keys.commit()
}

func (s *State) loadZnodes(r io.Reader) error {
	loader := s.rep.Loader()
	if err := storage.DecodeSnapshot(snappy.NewReader(r), loader); err != nil {
		return s.Backup.readError(znodesName, err)
	}
	return loader.Finish(s.Backup.First.Zxid)
}

func (s *State) apply(hdr *proto.TxnHeader, body []byte) error {
	s.Time = time.UnixMilli(int64(hdr.Time))
	if err := s.rep.Replay(hdr, body); err != nil {
		return err
	}
	if err := s.rep.ConfirmEtcd(1); err != nil {
		return err
	}
	return s.keys.commitIfFull()
}

// Current returns the state that the ensemble has now.
func (c *Client) Current(ctx context.Context, progress Progress) (*State, error) {
	s, err := c.queryPositions(ctx, nil, false)
	if err != nil {
		return nil, err
	}
	servers, err := s.serving(nil)
	if err != nil {
		return nil, err
	}
	d := &Dir{}
	if d.Path, err = vfs.MkdirTemp(tempDirPattern); err != nil {
		return nil, err
	}
	defer os.RemoveAll(d.Path)
	if err := c.snapshot(ctx, servers, d, progress); err != nil {
		return nil, err
	}
	return d.Load(ctx, Target{}, progress)
}

// Zxid returns the zxid of the last transaction.
func (s *State) Zxid() proto.Zxid { return s.rep.Applied() }

// DigestMismatches returns the number of transactions after which the tree's digest was not the
// leader's.
func (s *State) DigestMismatches() int64 { return s.rep.Counts().DigestMismatches }

// Counts are the numbers of objects in a state.
type Counts struct {
	Znodes, Ephemerals, Sessions, Leases int
	Keys, Revision                       int64
}

// Counts returns the numbers of objects of both APIs.
func (s *State) Counts() (Counts, error) {
	tree, store := s.rep.Tree(), s.keys.store
	all, err := store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true})
	return Counts{
		Znodes:     tree.NodeCount(),
		Ephemerals: tree.EphemeralCount(),
		Sessions:   s.rep.Sessions().Len(),
		Leases:     store.NumLeases(),
		Keys:       all.GetCount(),
		Revision:   store.Revision(),
	}, err
}

// UsesEtcd reports whether the etcd API was ever written to.
func (s *State) UsesEtcd() bool { return !s.keys.store.Empty() }

// Close removes the temporary files.
func (s *State) Close() error { return s.keys.close() }
