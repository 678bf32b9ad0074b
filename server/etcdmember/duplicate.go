package etcdmember

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/sleep"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/quorum"
	"zebu/storage/filenames"
	"zebu/transport/peerport"
)

// The first member of a cluster that has grown names only itself in its flags. If it loses its
// directory, it would found a second cluster with the same id. But the other members keep
// connecting to it. So it listens for them before it founds a cluster, and for as long as that
// cluster has never had another member.

// callerWait is how long a member listens before it founds a cluster.
const callerWait = 4 * peerport.RedialInterval

// duplicateFile has the reason why the member must not start again.
const duplicateFile = filenames.Duplicate

// ErrDuplicate means that this member has founded a cluster that existed already.
var ErrDuplicate = errors.New("two clusters have the same id")

// awaitCaller returns the address of a member of a cluster with the id of c, if one connects soon.
func (m *Member) awaitCaller(
	ctx context.Context, c *cluster,
) (caller quorum.PeerAddr, called bool) {
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithTimeout(ctx, callerWait)
	defer cancel()
	port, callers := peerport.New(c.id, m.tls, m.log), make(chan quorum.PeerAddr, 1)
	for _, u := range m.flags.ListenPeer {
		l, err := net.Listen("tcp", u.Host)
		if err != nil {
			continue // the server reports that
		}
		serving.Go(func() {
			port.Serve(ctx, l, func() peerport.State { return peerport.State{Callers: callers} })
		})
	}
	select {
	case caller = <-callers:
		return caller, true
	case <-ctx.Done():
		return caller, false
	}
}

// ExpectsNoCallers reports whether this member has founded its cluster alone, and c is still its
// first configuration.
func (m *Member) ExpectsNoCallers(c *quorum.Config) bool {
	return m.state.Founded && len(c.Members) == 1 && c.Version.Counter() == 0
}

// WatchCallers handles the members that connect although none is expected. It returns
// [ErrDuplicate] if their cluster can accept writes, or if this one has none. From then on [Open]
// fails too. It returns nil when ctx ends.
func (m *Member) WatchCallers(
	ctx context.Context, callers <-chan quorum.PeerAddr, hasWrites func() bool,
) error {
	warned := false
	for {
		var caller quorum.PeerAddr
		select {
		case <-ctx.Done():
			return nil
		case caller = <-callers:
		}
		answers, _ := m.ask(ctx, []quorum.PeerAddr{caller})
		for _, answer := range answers {
			if answer.ID != m.state.ClusterID {
				continue
			}
			if answer.HasLeader || !hasWrites() {
				return m.refuseDuplicate(caller)
			}
			if !warned {
				m.log.Warn("a member of an earlier cluster with the same id connected: stop it, "+
					"or recover that cluster instead of this one",
					zap.String("peerURL", m.peerURL(caller)))
			}
			warned = true
		}
		sleep.For(ctx, time.Second)
	}
}

func (m *Member) refuseDuplicate(caller quorum.PeerAddr) error {
	reason := m.duplicateReason(m.peerURL(caller))
	return errors.Join(fmt.Errorf("%w: %s", ErrDuplicate, reason),
		vfs.ReplaceFile(vfs.OS, m.path(duplicateFile), []byte(reason+"\n")))
}

func (m *Member) duplicateReason(other string) string {
	return fmt.Sprintf("this member bootstrapped an empty cluster, but %s belongs to an earlier "+
		"one. To join that cluster, run '%s' and start the member again; the writes of this "+
		"cluster are then lost. To keep this cluster, stop the members of the other one, and "+
		"start once with --force-new-cluster", other, m.rejoinCommand())
}

// callerInReason finds the peer URL in the reasons of all versions.
var callerInReason = regexp.MustCompile(`but (\S+) belongs to`)

// earlierMember returns the peer URL in the file duplicate, or a description if it has none. It
// returns "" if there is no such file.
func (m *Member) earlierMember() (peerURL string, err error) {
	reason, err := os.ReadFile(m.path(duplicateFile))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if found := callerInReason.FindSubmatch(reason); found != nil {
		return string(found[1]), nil
	}
	return "another member", nil
}

// checkDuplicate repeats the error of [Member.WatchCallers], unless --force-new-cluster is new. If
// the other cluster still runs then, WatchCallers finds it again.
func (m *Member) checkDuplicate() error {
	other, err := m.earlierMember()
	if errors.Is(err, os.ErrPermission) { // this is the first file that a start reads
		return fmt.Errorf("%w. The process user must own %s and have access to it: chown -R %d "+
			"%[2]s", err, terminal.ShellWord(ui.AbsPath(m.path(""))), os.Getuid())
	}
	if err != nil || other == "" {
		return err
	}
	if m.load() == nil {
		if m.flags.ForceNewCluster && !m.state.Forced {
			return os.Remove(m.path(duplicateFile))
		}
		m.recordStart() // 'zebu rejoin' needs that
	}
	return fmt.Errorf("%w: %s", ErrDuplicate, m.duplicateReason(other))
}
