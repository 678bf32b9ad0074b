package etcdmember

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"syscall"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/sys/sock"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/transport/peerport"
)

// lastStart has the flags of the last start that commands need. They get only --data-dir.
type lastStart struct {
	PeerTLS *peerport.TLSOptions `json:"peerTLS,omitempty"` // with absolute paths
	// PeerURLs and Learner describe this member. A removed member has no server line any more.
	PeerURLs []string `json:"peerURLs,omitempty"`
	Learner  bool     `json:"learner,omitempty"`
	Modified modTimes `json:"modified,omitzero"`
}

func tlsFiles(o *peerport.TLSOptions) []*string {
	return []*string{
		&o.CertFile, &o.KeyFile, &o.ClientCertFile, &o.ClientKeyFile, &o.TrustedCAFile,
		&o.Policy.CRLFile,
	}
}

// recordStart stores the flags for commands. A failure must not prevent the start.
func (m *Member) recordStart() {
	now := &lastStart{PeerURLs: m.onlySelf().URLs(), Modified: m.modTimes()}
	switch last := m.state.LastStart; {
	case m.Config != nil && m.self() != nil:
		now.PeerURLs, now.Learner = m.peerURLs(m.self()), isLearner(m.self())
	case last != nil && len(last.PeerURLs) > 0:
		now.PeerURLs, now.Learner = last.PeerURLs, last.Learner
	}
	if m.flags.PeerTLS != nil {
		options := *m.flags.PeerTLS
		for _, path := range tlsFiles(&options) {
			if absolute, err := filepath.Abs(*path); err == nil && *path != "" {
				*path = absolute
			}
		}
		now.PeerTLS = &options
	}
	if reflect.DeepEqual(now, m.state.LastStart) {
		return
	}
	m.state.LastStart = now
	if err := m.save(); err != nil {
		m.log.Warn("cannot store the paths of the peer certificates", zap.Error(err))
	}
}

// isLearner is false for a voter that only waits for its promotion.
func isLearner(server *quorum.Member) bool { return server.Observer && !server.AwaitsPromotion() }

// openStopped reads a directory for a command, with the certificates of the last start. It changes
// nothing. The configuration need not have this member.
func openStopped(dataDir string) (m *Member, err error) {
	m = newStopped(dataDir)
	if err := m.load(); err != nil {
		return nil, err
	}
	if m.Config, err = conf.LoadEtcdMember(m.flags.Server); err != nil {
		return nil, err
	}
	return m, m.loadPeerTLS()
}

func newStopped(dataDir string) *Member {
	m := &Member{flags: &etcdflags.Flags{DataDir: dataDir}, log: zap.NewNop()}
	m.flags.Server = conf.EtcdMemberOptions{DataDir: m.path(""), MembersFile: m.path(membersFile)}
	return m
}

func (m *Member) loadPeerTLS() (err error) {
	last := m.state.LastStart
	if last == nil || last.PeerTLS == nil {
		return nil
	}
	for _, path := range tlsFiles(last.PeerTLS) {
		if *path != "" && err == nil {
			err = vfs.CheckRead(*path)
		}
	}
	if err == nil {
		m.tls, err = peerport.NewTLS(*last.PeerTLS, m.log)
	}
	if err != nil {
		return fmt.Errorf("the peer certificates of the last start: %w", err)
	}
	return nil
}

// AskOthers asks the other members in the configuration of a --data-dir about their cluster. The
// result lacks those that do not answer, and those of another cluster. It changes no file.
func AskOthers(ctx context.Context, dataDir string) (map[proto.ServerID]peerport.Cluster, error) {
	m, err := openStopped(dataDir)
	if err != nil {
		return nil, err
	}
	answers, failures := m.askMembers(ctx, &m.Config.Quorum.Config)
	if err := m.lacksCertificates(failures); err != nil && len(answers) == 0 {
		return nil, err
	}
	if _, ok := answers[proto.NoServer]; ok {
		return nil, errors.New("a running member does not report its id: stop or upgrade it")
	}
	return answers, ctx.Err()
}

// lacksCertificates returns an error if the members may have failed to answer because of TLS.
func (m *Member) lacksCertificates(failures error) error {
	hungUp := errors.Is(failures, io.ErrUnexpectedEOF) || sock.Is(failures, syscall.ECONNRESET)
	if !hungUp || m.state.LastStart != nil {
		return nil
	}
	return fmt.Errorf("%w. If the members use TLS, start this one once, so that it records the "+
		"paths of its certificates", failures)
}

// askMembers returns the answers of the other members of c that belong to this cluster.
func (m *Member) askMembers(
	ctx context.Context, c *quorum.Config,
) (answers map[proto.ServerID]peerport.Cluster, failures error) {
	var addrs []quorum.PeerAddr
	for _, other := range c.Members {
		if other.ID != m.Config.Quorum.ServerID {
			addrs = append(addrs, other.Addrs...)
		}
	}
	all, failures := m.ask(ctx, addrs)
	answers = map[proto.ServerID]peerport.Cluster{}
	for _, answer := range all {
		if answer.ID == m.state.ClusterID {
			answers[answer.Self] = answer // the member at an address may have been replaced
		}
	}
	return answers, failures
}
