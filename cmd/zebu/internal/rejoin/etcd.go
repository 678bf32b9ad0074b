package rejoin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/sleep"
	"zebu/internal/text/terminal"
	"zebu/proto"
	"zebu/server/etcdmember"
	"zebu/storage/filenames"
)

// etcdMember is a member of 'zebu etcd'.
type etcdMember struct {
	Options
	*etcdmember.Rejoining
	servers []string // the URLs of --server
	peers   []string // the peer URLs of their cluster
}

// Etcd is the command for the --data-dir of 'zebu etcd'. It adds the member before it empties it,
// because the cluster chooses the new id. No quorum needs the member until that is in sync.
func Etcd(ctx context.Context, dataDir string, o Options) (err error) {
	m := &etcdMember{Options: o}
	m.Rejoining, err = etcdmember.OpenRejoining(dataDir, o.PeerURLs)
	if errors.Is(err, etcdmember.ErrNoDirectory) {
		return exit.With(exit.Invalid, err)
	}
	if err != nil {
		return err
	}
	if err := m.find(ctx); err != nil {
		return refusal(err, "http://HOST:2379")
	}
	r := report{Server: proto.NoServer, DryRun: o.DryRun, Membership: listed, Observer: m.Learner}
	r.setEnsemble(m.Cluster.Config, m.Cluster.Serving)
	if m.Self() == nil {
		if _, err := m.Empty(true); err != nil {
			return err
		}
		if err := m.add(ctx); err != nil {
			return fmt.Errorf("this member is not in the cluster, and the command cannot add it: "+
				"%w\nThis member is unchanged. Run the command with --etcd-user, or with "+
				"--cacert, --cert and --key. Or run it again after this step:\n\n  "+
				"%s", err, m.addStep())
		}
		r.Membership = added
	}
	if self := m.Self(); self != nil {
		r.Server = self.ID
	}
	r.NewConfig, r.configFile = !m.IsConfigured(), filenames.MemberDir(dataDir)
	if r.OldFiles, err = m.Empty(o.DryRun); err != nil {
		return err
	}
	r.NextStep = "start the member with its old flags."
	return r.print(o.Results)
}

func (m *etcdMember) addStep() string {
	step := "etcdctl member add " + terminal.ShellWord(cmp.Or(m.Name, "NAME")) + " --peer-urls=" +
		terminal.ShellWord(strings.Join(m.Rejoining.PeerURLs, ","))
	if m.Learner {
		step += " --learner"
	}
	return step
}

// find finds the cluster of --server, or else that of the directory.
func (m *etcdMember) find(ctx context.Context) error {
	for _, arg := range m.Connect.Servers {
		m.servers = append(m.servers, clientURLs(arg, m.Connect.Files().IsSet())...)
	}
	if len(m.servers) > 0 {
		err := m.callAny(ctx, m.servers, func(ctx context.Context, c pb.ClusterClient) error {
			list, err := c.MemberList(ctx, &pb.MemberListRequest{})
			for _, member := range list.GetMembers() {
				m.peers = append(m.peers, member.PeerURLs...)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return m.Find(ctx, m.peers)
}

// clientURLs returns the URLs in a value of --server. A scheme applies to the servers after it too.
func clientURLs(list string, secure bool) (urls []string) {
	for server := range strings.SplitSeq(list, ",") {
		if scheme, rest, found := strings.Cut(server, "://"); found {
			server, secure = rest, strings.HasSuffix(scheme, "s")
		}
		server = strings.TrimSuffix(server, "/")
		if _, err := proto.ParseHostPort(server); err != nil {
			server += ":2379"
		}
		if secure {
			urls = append(urls, "https://"+server)
		} else {
			urls = append(urls, "http://"+server)
		}
	}
	return urls
}

// add does what 'etcdctl member add' does, and waits until the peers list the member. A dry run
// only asks for the members.
func (m *etcdMember) add(ctx context.Context) error {
	urls := m.servers
	if len(urls) == 0 {
		urls = m.ClientURLs(ctx)
	}
	err := m.callAny(ctx, urls, func(ctx context.Context, c pb.ClusterClient) error {
		list, err := c.MemberList(ctx, &pb.MemberListRequest{})
		if err == nil && list.Header.ClusterId != m.ClusterID() {
			return errors.New("it is a member of another cluster")
		}
		if err != nil || m.DryRun {
			return err
		}
		_, err = c.MemberAdd(ctx,
			&pb.MemberAddRequest{PeerURLs: m.Rejoining.PeerURLs, IsLearner: m.Learner})
		if errors.Is(err, rpctypes.ErrGRPCPeerURLExist) { // an earlier answer was lost
			return nil
		}
		return err
	})
	if err != nil || m.DryRun {
		return err
	}
	for end := time.Now().Add(m.Connect.Timeout); ; {
		err := m.Find(ctx, m.peers)
		if err == nil && m.Self() != nil {
			return nil
		}
		if time.Now().After(end) || !sleep.For(ctx, retryInterval) {
			return cmp.Or(ctx.Err(), err, errors.New("the members do not list it after the change"))
		}
	}
}

// callAny calls f for one URL after the other, until it succeeds.
func (m *etcdMember) callAny(
	ctx context.Context, urls []string, f func(context.Context, pb.ClusterClient) error,
) error {
	var failures []error
	for _, url := range urls {
		err := m.call(ctx, url, f)
		if err == nil {
			return nil
		}
		failures = append(failures, fmt.Errorf("%s: %s", url, status.Convert(err).Message()))
	}
	return cmp.Or(errors.Join(failures...), errors.New("no client URL is known"))
}

func (m *etcdMember) call(
	ctx context.Context, url string, f func(context.Context, pb.ClusterClient) error,
) error {
	scheme, address, _ := strings.Cut(url, "://")
	transport := insecure.NewCredentials()
	switch files := m.Connect.Files(); {
	case scheme == "https":
		dialer, err := files.Load(conf.ClientProperties(os.Getenv))
		if err != nil {
			return err
		}
		transport = credentials.NewTLS(dialer.StandardConfig())
	case scheme != "http":
		return errors.New("expected http or https")
	case files.IsSet() && m.Connect.EtcdUser != "":
		return errors.New("the password would be sent without TLS")
	}
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithNoProxy(),
		grpc.WithTransportCredentials(transport))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, m.Connect.Timeout)
	defer cancel()
	if ctx, err = m.logIn(ctx, conn); err != nil {
		return err
	}
	return f(ctx, pb.NewClusterClient(conn))
}

// logIn returns a context with the token of --etcd-user, if there is one.
func (m *etcdMember) logIn(ctx context.Context, conn *grpc.ClientConn) (context.Context, error) {
	user, err := connect.Secret(m.Connect.EtcdUser)
	if user == "" || err != nil {
		return ctx, err
	}
	name, password, _ := strings.Cut(user, ":")
	answer, err := pb.NewAuthClient(conn).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: name, Password: password})
	switch {
	case errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled):
		return ctx, nil
	case err != nil:
		return ctx, err
	}
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, answer.Token), nil
}
