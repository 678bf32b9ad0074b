// Package fence is 'zebu fence-etcd'. It makes a cluster of etcd or zebu refuse writes, with the
// alarm CORRUPT, and can save a snapshot that has all writes before that.
package fence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/etcd/etcddir"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/terminal"
	"zebu/internal/sys/vfs"
)

// Result describes a snapshot behind a fence.
type Result struct {
	File     string `json:"file"`
	Size     int64  `json:"size"`
	Revision int64  `json:"revision"`
}

// job is one run of the command.
type job struct {
	Result
	servers []connect.Etcd
	// id takes the place of a member's id in the alarm. It is unique, so that lifting this fence
	// leaves the alarms of etcd itself, and those of another move.
	id            uint64
	temp          string
	mayHaveFenced bool // the request to raise the alarm has been sent
}

var errRaised = errors.New("the CORRUPT alarm is already active, so nothing was saved. Unless an " +
	"earlier run of this command raised it, the members' data may differ: read their logs. After " +
	"an earlier run, continue with its file, or lift its fence with: etcdctl alarm disarm")

// Run fences the cluster and saves it as file. After an error it lifts its fence.
func Run(ctx context.Context, servers []connect.Etcd, file string) (Result, error) {
	if _, err := os.Lstat(file); err == nil {
		return Result{}, fmt.Errorf("%s exists, and could be mistaken for the new snapshot. "+
			"Nothing was changed; choose another name", file)
	}
	j := &job{Result: Result{File: file}, servers: servers, id: rand.Uint64() | 1}
	j.temp = fmt.Sprintf("%s.%x.part", file, j.id)
	err := vfs.Replace(vfs.Guarded, vfs.Replacement{
		Path:  file,
		Temp:  j.temp,
		Perm:  0o600,
		Write: func(f vfs.File) error { return j.fenceAndSave(ctx, f) },
	})
	if err == nil || !j.mayHaveFenced {
		return j.Result, err
	}
	if saved, _ := etcddir.HasFence(file, j.id); saved {
		return j.Result, nil // only the sync of the directory has failed
	}
	return j.Result, j.giveUp(ctx, err)
}

// giveUp lifts the fence, and adds the outcome to err.
func (j *job) giveUp(ctx context.Context, err error) error {
	if failure := j.lift(context.WithoutCancel(ctx)); failure != nil {
		return fmt.Errorf("%w\nNothing was saved. The fence could not be lifted: %w\n"+
			"If 'etcdctl alarm list' shows CORRUPT, clients cannot write until you run: "+
			"etcdctl alarm disarm", err, failure)
	}
	return fmt.Errorf("%w\nNothing was saved, and this command's fence is lifted", err)
}

// fenceAndSave uses the first server that answers.
func (j *job) fenceAndSave(ctx context.Context, to io.Writer) error {
	var problems []error
	for _, server := range j.servers {
		err := use(ctx, server, func(ctx context.Context, c pb.MaintenanceClient) error {
			if err := j.raise(ctx, c); err != nil {
				return err
			}
			return j.download(ctx, c, to, server.Timeout)
		})
		if err == nil {
			return j.verify()
		}
		if j.mayHaveFenced || errors.Is(err, errRaised) {
			return err
		}
		problems = append(problems, err)
	}
	return fmt.Errorf("%w\nNothing was changed", errors.Join(problems...))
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

func (j *job) raise(ctx context.Context, c pb.MaintenanceClient) error {
	if err := j.checkOtherAlarms(ctx, c); err != nil {
		return err
	}
	// This has no effect, but shows that there is a leader, and that the user may lift the fence.
	probe := j.request(pb.AlarmRequest_DEACTIVATE)
	probe.MemberID-- // the ids of fences are odd
	if _, err := c.Alarm(ctx, probe); err != nil {
		return err
	}
	j.mayHaveFenced = true
	// Ctrl-C waits for the answer. Otherwise the lifting could overtake this request.
	resp, err := c.Alarm(context.WithoutCancel(ctx), j.request(pb.AlarmRequest_ACTIVATE))
	if err != nil {
		return err
	}
	j.Revision = resp.Header.GetRevision()
	return j.checkOtherAlarms(ctx, c) // another run may have begun at the same time
}

func (j *job) checkOtherAlarms(ctx context.Context, c pb.MaintenanceClient) error {
	resp, err := c.Alarm(ctx, j.request(pb.AlarmRequest_GET))
	for _, a := range resp.GetAlarms() {
		if a.MemberID != j.id {
			return errRaised
		}
	}
	return err
}

// firstPartTimeout is how long a server may prepare a snapshot. zebu 0.3.0 builds the file first.
const firstPartTimeout = 10 * time.Minute

// download fails if the server stops sending for the time limit. Until the first part, its answers
// to other calls count too.
func (j *job) download(
	ctx context.Context, c pb.MaintenanceClient, to io.Writer, limit time.Duration,
) error {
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
			j.Size += int64(len(part.Blob))
			timer.Reset(limit)
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// verify leaves the checksum to the import, because the clients wait meanwhile.
func (j *job) verify() error {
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
	for _, server := range j.servers {
		err := use(ctx, server, func(ctx context.Context, c pb.MaintenanceClient) error {
			_, err := c.Alarm(ctx, j.request(pb.AlarmRequest_DEACTIVATE))
			return err
		})
		if err == nil {
			return nil
		}
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}
