package fenceetcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"zebu/cmd/zebu/internal/connect"
)

// voter is a connection to a voting member that has a leader.
type voter struct {
	connect.Etcd
	pb.MaintenanceClient
	base, ctx context.Context // without and with the user's token
	conn      *grpc.ClientConn

	name, version string
	id, cluster   uint64
	members       []*pb.Member
	changes       *changes // set by [job.watch]
}

func (v *voter) String() string { return fmt.Sprintf("%q at %s", v.name, v.Address) }

// connected calls f, and then closes the connections that it has opened. Ctrl-C does not close
// them, because [job.raise] must get its responses.
func (j *job) connected(ctx context.Context, f func(context.Context) error) error {
	err := f(ctx)
	for _, conn := range j.conns {
		conn.Close()
	}
	j.tasks.Wait()
	return err
}

// login replaces the user's token, which can expire during a step that reads all data.
func (v *voter) login() (err error) {
	v.ctx, err = v.Login(v.base, v.conn)
	return err
}

func (j *job) loginAll() error {
	return j.each(func(_ int, v *voter) error { return v.login() })
}

func (v *voter) identify() error {
	if err := v.login(); err != nil {
		return err
	}
	if _, err := v.revision(); err != nil {
		return err
	}
	return v.listMembers()
}

// listMembers must follow a request that passes through the log, because the list of etcd 3.4 is
// never linearizable.
func (v *voter) listMembers() error {
	list, err := pb.NewClusterClient(v.conn).MemberList(v.ctx,
		&pb.MemberListRequest{Linearizable: true})
	if err == nil {
		v.id, v.cluster = list.Header.GetMemberId(), list.Header.GetClusterId()
		v.members = list.Members
	}
	return err
}

// isFromLearner recognises the text, because the code differs between releases.
func isFromLearner(err error) bool {
	return err != nil &&
		rpctypes.ErrorDesc(err) == rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner)
}

// revision returns the revision after all acknowledged writes. A request for the alarms passes
// through the log, and needs no permission on a key.
func (v *voter) revision() (int64, error) {
	if _, err := v.Alarm(v.ctx, &pb.AlarmRequest{}); err != nil {
		return 0, err
	}
	status, err := v.Status(v.ctx, &pb.StatusRequest{})
	v.version = status.GetVersion()
	return status.GetHeader().GetRevision(), err
}

// addVoters connects to servers, and returns the errors of those that do not respond. It skips
// learners.
func (j *job) addVoters(ctx context.Context, servers []connect.Etcd) (failures error) {
	opened, errs := make([]*voter, len(servers)), make([]error, len(servers))
	var all sync.WaitGroup
	for i, server := range servers {
		conn, err := server.Dial()
		if err != nil {
			errs[i] = err
			continue
		}
		j.conns = append(j.conns, conn)
		opened[i] = &voter{Etcd: server, base: ctx, conn: conn}
		opened[i].MaintenanceClient = pb.NewMaintenanceClient(conn)
		all.Go(func() { errs[i] = opened[i].identify() })
	}
	all.Wait()
	for i, v := range opened {
		if isFromLearner(errs[i]) {
			errs[i] = nil
			continue
		}
		if errs[i] != nil {
			errs[i] = describe(servers[i], errs[i])
			continue
		}
		if len(j.voters) > 0 && v.cluster != j.voters[0].cluster {
			errs[i] = fmt.Errorf("%s %w than %s", v.Address, errOtherCluster, j.voters[0].Address)
			continue
		}
		at := slices.IndexFunc(v.members, func(m *pb.Member) bool { return m.ID == v.id })
		if at >= 0 && !v.members[at].IsLearner && !j.hasVoter(v.id) {
			v.name = v.members[at].Name
			j.voters = append(j.voters, v)
		}
	}
	return errors.Join(errs...)
}

var (
	errNoVoter      = errors.New("no voter responds at --endpoints")
	errOtherCluster = errors.New("is in another cluster")
)

func (j *job) hasVoter(id uint64) bool {
	return slices.ContainsFunc(j.voters, func(v *voter) bool { return v.id == id })
}

// missingVoters returns the started voters to which the job has no connection.
func (j *job) missingVoters() (missing []*pb.Member) {
	for _, m := range j.voters[0].members {
		if hasStarted := m.Name != ""; hasStarted && !m.IsLearner && !j.hasVoter(m.ID) {
			missing = append(missing, m)
		}
	}
	return missing
}

// findVoters connects to the servers, and to the other voters at their advertised client URLs.
// Some may be down.
func (j *job) findVoters(ctx context.Context) error {
	if failures := j.addVoters(ctx, j.servers); len(j.voters) == 0 {
		return errors.Join(failures, errNoVoter)
	}
	if v := j.voters[0]; v.id == 0 { // etcd's grpc-proxy lists itself as the only member
		j.Unverified = []string{v.Address + " is a proxy, so the voters were not compared"}
		return nil
	}
	var others []connect.Etcd
	for _, m := range j.missingVoters() {
		for _, url := range m.ClientURLs {
			server := j.voters[0].Etcd // its transport never sends a password with less protection
			_, server.Address, _ = strings.Cut(url, "://")
			isSame := func(s connect.Etcd) bool { return s.Address == server.Address }
			if strings.HasPrefix(url, "http") && !slices.ContainsFunc(j.servers, isSame) {
				others = append(others, server)
			}
		}
	}
	_ = j.addVoters(ctx, others) // the result names those that are missing
	for _, m := range j.missingVoters() {
		j.Unverified = append(j.Unverified,
			fmt.Sprintf("the voter %q does not respond, so its data was not compared", m.Name))
	}
	return nil
}

// each calls f for all voters concurrently.
func (j *job) each(f func(i int, v *voter) error) error {
	var all errgroup.Group
	for i, v := range j.voters {
		all.Go(func() error { return describe(v.Etcd, f(i, v)) })
	}
	return all.Wait()
}
