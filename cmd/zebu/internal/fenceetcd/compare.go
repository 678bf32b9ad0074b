package fenceetcd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/sleep"
	"zebu/storage/etcddir"
)

// A hash reads the whole database, which takes too long while clients wait. So the voters are
// hashed before the fence, and watches cover the changes from there to the fence. Only if
// compactions prevent that are the voters hashed behind the fence.

// compareUnfenced compares the voters, and calls j.verify with their common state.
func (j *job) compareUnfenced() error {
	for range 3 {
		revisions := make([]int64, len(j.voters))
		err := j.each(func(i int, v *voter) (err error) {
			if err = v.login(); err == nil {
				revisions[i], err = v.revision()
			}
			return err
		})
		if err != nil {
			return err
		}
		since := slices.Min(revisions)
		stop := j.watch(since)
		err = j.compare(func(v *voter) (etcddir.State, error) { return j.hash(v, since) })
		if err == nil {
			err = j.checkChangesRemain(since)
		}
		if !errors.Is(err, etcddir.ErrIncomparable) {
			j.since = since
			return err
		}
		stop()
	}
	j.warn(longPause)
	return j.loginAll()
}

const longPause = "a compaction or a failed watch has interrupted the comparison, so all data is " +
	"hashed behind the fence. Writes pause for about a minute per GiB. To avoid that, press " +
	"Ctrl-C, and try again while nothing compacts"

// checkChangesRemain is the last step before the fence. It returns [etcddir.ErrIncomparable] if a
// watch or a replay has lost the changes after a revision.
func (j *job) checkChangesRemain(since int64) error {
	if err := j.loginAll(); err != nil {
		return err
	}
	return j.each(func(_ int, v *voter) error {
		read := &pb.RangeRequest{Key: []byte{0}, Revision: since}
		_, err := pb.NewKVClient(v.conn).Range(v.ctx, read)
		isCompacted := errors.Is(err, rpctypes.ErrGRPCCompacted) // later requests find other errors
		if (isCompacted && j.verify != nil) || v.changes.state.Load() == nil {
			return etcddir.ErrIncomparable
		}
		return nil
	})
}

// compareFenced compares the final states of the voters, and calls j.verify with the common one.
func (j *job) compareFenced() error {
	if j.since > 0 {
		err := j.compare(func(v *voter) (etcddir.State, error) { return j.finalState(v, j.since) })
		if !errors.Is(err, etcddir.ErrIncomparable) {
			return err
		}
		j.warn(longPause)
	}
	return j.compare(func(v *voter) (etcddir.State, error) { return j.finalState(v, 0) })
}

func (j *job) compare(stateOf func(*voter) (etcddir.State, error)) error {
	states := make([]etcddir.State, len(j.voters))
	err := j.each(func(i int, v *voter) (err error) {
		states[i], err = stateOf(v)
		return err
	})
	if err == nil {
		err = checkEqual(j.voters, states)
	}
	if err != nil || j.verify == nil {
		return err
	}
	return j.verify(states[0])
}

// checkEqual names the voters that differ from the majority, or all if there is none.
func checkEqual(voters []*voter, states []etcddir.State) error {
	counts := map[etcddir.State]int{}
	for _, s := range states {
		if !s.Fenced && s.Compacted != states[0].Compacted {
			return etcddir.ErrIncomparable
		}
		counts[s]++
	}
	if len(counts) == 1 {
		return nil
	}
	var names, details []string
	for i, s := range states {
		if 2*counts[s] <= len(states) {
			names = append(names, voters[i].String())
		}
		detail := fmt.Sprintf("\n  %v: revision %d, hash %d", voters[i], s.Revision, s.Hash)
		if s.Fenced {
			detail += fmt.Sprintf(", lease hash %d, auth revision %d", s.Leases, s.AuthRevision)
		}
		details = append(details, detail)
	}
	problem := "the data of " + strings.Join(names, " and ") + " differs from that of the majority"
	if len(names) == len(voters) {
		problem = "the voters have different data, and no majority agrees"
	}
	return fmt.Errorf("%s:%s\nRemove each diverged member, wipe it and add it again. Then begin "+
		"again with a new snapshot", problem, strings.Join(details, ""))
}

// hash hashes a voter's history up to a revision. It reads a snapshot, because etcd blocks writes
// for as long as HashKV runs. There is only one temporary file at a time.
func (j *job) hash(v *voter, revision int64) (etcddir.State, error) {
	j.hashing.Lock()
	defer j.hashing.Unlock()
	if err := v.login(); err != nil {
		return etcddir.State{}, err
	}
	f, err := os.CreateTemp(j.scratch, "zebu-fence-*.db")
	if err != nil {
		return etcddir.State{}, fmt.Errorf("save a temporary snapshot: %w", err)
	}
	if os.Remove(f.Name()) != nil { // Windows cannot remove an open file
		defer os.Remove(f.Name())
	}
	defer f.Close()
	if _, err := download(v.ctx, v, f, v.Timeout); err != nil {
		return etcddir.State{}, err
	}
	s, err := etcddir.HashSnapshot(f, revision)
	if err != nil {
		err = fmt.Errorf("read the snapshot of %v: %w", v, err)
	}
	return s, err
}

// finalState returns the state of a fenced voter. Its hash covers the changes after since, or the
// whole history if that is 0.
func (j *job) finalState(v *voter, since int64) (s etcddir.State, err error) {
	revision, err := v.revision()
	if err != nil {
		return s, err
	}
	if since == 0 {
		s, err = j.hash(v, revision)
	} else {
		s, err = v.changes.await(v.ctx, revision, v.Timeout)
	}
	if err != nil {
		return s, err
	}
	s.Fenced = true
	leases, err := pb.NewLeaseClient(v.conn).LeaseLeases(v.ctx, &pb.LeaseLeasesRequest{})
	if err != nil {
		return s, err
	}
	for _, l := range leases.Leases {
		s.Leases = etcddir.AddLease(s.Leases, l.ID)
	}
	users, err := pb.NewAuthClient(v.conn).AuthStatus(v.ctx, &pb.AuthStatusRequest{})
	if status.Code(err) == codes.Unimplemented {
		return s, nil
	}
	s.AuthRevision, s.AuthEnabled = max(1, users.GetAuthRevision()), users.GetEnabled()
	return s, err
}

// changes hashes the events of a watch on all keys. state is nil after the watch has ended.
type changes struct{ state atomic.Pointer[etcddir.State] }

// watch starts to hash each voter's changes after a revision.
func (j *job) watch(since int64) (stop func()) {
	var stops []func()
	for _, v := range j.voters {
		ctx, cancel := context.WithCancel(v.ctx)
		c, s := new(changes), etcddir.State{Since: since, Revision: since}
		c.state.Store(&s)
		v.changes, stops = c, append(stops, cancel)
		j.tasks.Go(func() { c.follow(ctx, pb.NewWatchClient(v.conn), s) })
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

func (c *changes) follow(ctx context.Context, client pb.WatchClient, s etcddir.State) {
	defer c.state.Store(nil)
	stream, err := client.Watch(ctx, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return
	}
	all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: s.Since + 1}
	create := &pb.WatchRequest_CreateRequest{CreateRequest: all}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: create}) // Recv reports a failure
	for {
		resp, err := stream.Recv()
		if err != nil || resp.Canceled {
			return
		}
		for _, e := range resp.Events {
			s.Revision, s.Hash = e.Kv.ModRevision, etcddir.AddEvent(s.Hash, e)
		}
		c.state.Store(new(s))
	}
}

// await returns the state when the watch has reached a revision.
func (c *changes) await(
	ctx context.Context, revision int64, limit time.Duration,
) (etcddir.State, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		s := c.state.Load()
		if s != nil && s.Revision >= revision {
			return *s, nil
		}
		if s == nil || !sleep.For(ctx, time.Millisecond) {
			return etcddir.State{}, etcddir.ErrIncomparable
		}
	}
}
