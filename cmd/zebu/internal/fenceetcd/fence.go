// Package fenceetcd is 'zebu fence-etcd'. It makes a cluster of etcd or zebu refuse writes, with
// the alarm CORRUPT, and can save a snapshot that has all writes before that. It compares the
// voters while lifting the fence is still the whole rollback.
//
// These are compared:
//
//   - Before the fence, between the voters and the replay: the hash of all keys and uncompacted
//     revisions.
//   - Before and behind the fence, between each waiting zebu and the one on the command's member:
//     etcd's member list and --initial-cluster.
//   - Behind the fence, between the voters and the replay: the revision, the changes since that
//     hash, the lease ids and the auth revision.
//   - At zebu's first start, between each member's replay and its etcd database: the revision, the
//     lease ids, the auth revision, and each key and uncompacted change that no hash has covered.
//
// Users and roles are compared only by the auth revision, which etcd 3.4 does not report.
//
// With --data-dir, the hashes, members and flags reach each waiting zebu through etcd's WAL, as
// requests for a role named "zebu-cutover-checkpoint …". The command reads the result on its own
// member from DIR/zebu/cutover.json.
package fenceetcd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/terminal"
	"zebu/storage/etcddir"
)

// Result describes a snapshot behind a fence.
type Result struct {
	File     string `json:"file"`
	Size     int64  `json:"size"`
	Revision int64  `json:"revision"`
	// Unverified has the comparisons that could not be made.
	Unverified []string `json:"unverified,omitempty"`
}

// job is one run of the command.
type job struct {
	Result
	servers []connect.Etcd
	// id takes the place of a member's id in the alarm. It is unique, so that lifting this fence
	// leaves the alarms of etcd itself, and those of another move.
	id            uint64
	temp          string
	mayHaveFenced bool         // the request to raise the alarm has been sent
	isInDoubt     bool         // that request has no response, so it can still take effect
	warn          func(string) // tells the user immediately

	voters  []*voter
	conns   []*grpc.ClientConn
	tasks   sync.WaitGroup // the watches
	since   int64          // the revision up to which the voters were compared before the fence
	scratch string         // the directory for temporary snapshots, or "" for the system's
	hashing sync.Mutex
	// verify compares something else with the state of the voters. It may be nil.
	verify func(etcddir.State) error
}

var errRaised = errors.New("the CORRUPT alarm is already active, so nothing was saved. Unless an " +
	"earlier run of this command raised it, the members' data may differ: read their logs. After " +
	"an earlier run, continue with its file, or lift its fence with: etcdctl alarm disarm")

// Run fences the cluster and saves it as file. After an error it lifts its fence.
func Run(
	ctx context.Context, servers []connect.Etcd, file string, warn func(string),
) (Result, error) {
	if _, err := os.Lstat(file); err == nil {
		return Result{}, fmt.Errorf("%s exists, and could be mistaken for the new snapshot. "+
			"Nothing was changed; choose another name", file)
	}
	j := &job{Result: Result{File: file}, servers: servers, id: rand.Uint64() | 1, warn: warn}
	j.temp, j.scratch = fmt.Sprintf("%s.%x.part", file, j.id), filepath.Dir(file)
	err := vfs.Replace(vfs.Guarded, vfs.Replacement{
		Path: file,
		Temp: j.temp,
		Perm: 0o600,
		Write: func(f vfs.File) error {
			save := func(ctx context.Context) error { return j.fenceAndSave(ctx, f) }
			return j.connected(ctx, save)
		},
	})
	if err == nil {
		return j.Result, nil
	}
	if saved, _ := etcddir.HasFence(file, j.id); saved {
		return j.Result, nil // only the sync of the directory has failed
	}
	return j.Result, j.giveUp(ctx, err)
}

// giveUp lifts the fence, and adds the outcome to err.
func (j *job) giveUp(ctx context.Context, err error) error {
	if !j.mayHaveFenced {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	failure := j.lift(context.WithoutCancel(ctx))
	if failure == nil && j.isInDoubt {
		failure = errors.New("the request that raises it has no response, and may still arrive")
	}
	if failure != nil {
		return fmt.Errorf("%w\nNothing was saved. The fence could not be lifted: %w\n"+
			"If 'etcdctl alarm list' shows an alarm, clients cannot write until you run: "+
			"etcdctl alarm disarm", err, failure)
	}
	return fmt.Errorf("%w\nNothing was saved, and this command's fence is lifted", err)
}

// fenceAndSave saves the first voter that responds.
func (j *job) fenceAndSave(ctx context.Context, to io.Writer) error {
	if err := j.findVoters(ctx); err != nil {
		return err
	}
	if err := j.fence(); err != nil {
		return err
	}
	if j.canCompare() {
		if err := j.compareFenced(); err != nil {
			return err
		}
	}
	v := j.voters[0]
	size, err := download(v.ctx, v, to, v.Timeout)
	if err != nil {
		return describe(v.Etcd, err)
	}
	j.Size = size
	return j.checkSnapshot()
}

func (j *job) canCompare() bool { return len(j.voters) > 1 || j.verify != nil }

// fence makes the comparisons that need no fence, and then raises it.
func (j *job) fence() error {
	v := j.voters[0]
	isFenced, err := j.checkAlarms(v)
	j.mayHaveFenced = isFenced // by an earlier run
	needsGuard := !isFenced && slices.ContainsFunc(j.voters, (*voter).hasOneAlarm)
	if err == nil && needsGuard { // a killed run may have left its guard
		_, err = v.Alarm(v.ctx, j.guard(pb.AlarmRequest_DEACTIVATE))
	}
	if err != nil {
		return describe(v.Etcd, err)
	}
	if j.canCompare() {
		if err := j.compareUnfenced(); err != nil {
			return err
		}
	}
	return describe(v.Etcd, j.raise(v, needsGuard))
}

// hasOneAlarm reports whether the member enforces only the type of alarm that was raised last, as
// etcd does before 3.6.
func (v *voter) hasOneAlarm() bool {
	return strings.HasPrefix(v.version, "3.4.") || strings.HasPrefix(v.version, "3.5.")
}

func use(
	ctx context.Context, server connect.Etcd, f func(context.Context, pb.MaintenanceClient) error,
) error {
	err := server.WithConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) error {
		return f(ctx, pb.NewMaintenanceClient(conn))
	})
	return describe(server, err)
}

func describe(server connect.Etcd, err error) error {
	if s, fromServer := status.FromError(err); err != nil && fromServer {
		return fmt.Errorf("%s: %s", server.Address, terminal.Line(s.Message()))
	}
	return err
}

func (j *job) request(action pb.AlarmRequest_AlarmAction) *pb.AlarmRequest {
	return &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_CORRUPT, MemberID: j.id}
}

// guard is the request for the fence's NOSPACE alarm; see [etcddir.Tail].
func (j *job) guard(action pb.AlarmRequest_AlarmAction) *pb.AlarmRequest {
	return &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE, MemberID: j.id}
}

func (j *job) raise(v *voter, needsGuard bool) error {
	if _, err := j.checkAlarms(v); err != nil {
		return err
	}
	// This has no effect, but shows that there is a leader, and that the user may lift the fence.
	probe := j.request(pb.AlarmRequest_DEACTIVATE)
	probe.MemberID-- // the ids of fences are odd
	if _, err := v.Alarm(v.ctx, probe); err != nil {
		return err
	}
	j.mayHaveFenced = true
	// Ctrl-C waits for the answers. Otherwise the lifting could overtake these requests.
	ctx := context.WithoutCancel(v.ctx)
	var err error
	if needsGuard {
		_, err = v.Alarm(ctx, j.guard(pb.AlarmRequest_ACTIVATE))
	}
	if err == nil {
		_, err = v.Alarm(ctx, j.request(pb.AlarmRequest_ACTIVATE))
	}
	j.isInDoubt = err != nil
	if err == nil {
		j.Revision, err = v.revision()
	}
	if err == nil {
		_, err = j.checkAlarms(v) // another run may have begun at the same time
	}
	return err
}

func (j *job) isOwn(a *pb.AlarmMember) bool { return a.MemberID == j.id }

// checkAlarms returns an error if there is a CORRUPT alarm other than this job's fence.
func (j *job) checkAlarms(v *voter) (isFenced bool, _ error) {
	resp, err := v.Alarm(v.ctx, j.request(pb.AlarmRequest_GET))
	for _, a := range resp.GetAlarms() {
		if !j.isOwn(a) {
			return false, errRaised
		}
	}
	return len(resp.GetAlarms()) > 0, err
}

// firstPartTimeout is how long a server may prepare a snapshot before it sends any of it.
const firstPartTimeout = 10 * time.Minute

// download fails if the server stops sending for the time limit. Until the first part, its answers
// to other calls count too.
func download(
	ctx context.Context, c pb.MaintenanceClient, to io.Writer, limit time.Duration,
) (size int64, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := errors.New("the server stopped sending the snapshot")
	timer := time.AfterFunc(limit, func() { cancel(stalled) })
	defer timer.Stop()
	var probes sync.WaitGroup
	defer probes.Wait()
	preparing, endProbes := context.WithTimeout(ctx, firstPartTimeout)
	defer endProbes()
	probes.Go(func() {
		for sleep.For(preparing, limit/4) {
			if _, err := c.Status(preparing, &pb.StatusRequest{}); err == nil {
				timer.Reset(limit)
			}
		}
	})
	stream, err := c.Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		var part *pb.SnapshotResponse
		part, err = stream.Recv()
		if err == nil {
			endProbes()
			timer.Stop()
			_, err = to.Write(part.Blob)
			size += int64(len(part.Blob))
			timer.Reset(limit)
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return size, nil
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	}
	return 0, err
}

// checkSnapshot leaves the checksum to the import, because the clients wait meanwhile.
func (j *job) checkSnapshot() error {
	if j.Size%512 != sha256.Size {
		return errors.New("the snapshot ends without a checksum")
	}
	hasFence, err := etcddir.HasFence(j.temp, j.id)
	if err == nil && !hasFence {
		return errors.New("the snapshot does not contain the fence, so writes may be missing. " +
			"Specify a member rather than a proxy, and stop any job that runs 'etcdctl " +
			"alarm disarm'")
	}
	return err
}

func (j *job) lift(ctx context.Context) error {
	var problems []error
	for _, v := range j.voters {
		err := use(ctx, v.Etcd, func(ctx context.Context, c pb.MaintenanceClient) error {
			_, err := c.Alarm(ctx, j.request(pb.AlarmRequest_DEACTIVATE))
			if err == nil {
				_, err = c.Alarm(ctx, j.guard(pb.AlarmRequest_DEACTIVATE))
			}
			return err
		})
		if err == nil {
			return nil
		}
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}
