package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/peertest"
)

// changeRoles gives the member a random role, and makes all others voters. The other faults may
// make that fail. In etcd's API a voter cannot become an observer, so there the member is replaced.
func (s *chaosRun) changeRoles(m *peertest.Member, r *rand.Rand) func() {
	if s.etcdFlags {
		return s.replace(m, r)
	}
	role := []string{"observer", "observer", "participant"}[r.IntN(3)]
	s.logf("  new role: %s", role)
	lines := append(voterLines(s.others(m)), serverLine(m, role))
	return inBackground(func(context.Context) error {
		return reconfigure(s.Members[r.IntN(len(s.Members))], lines)
	})
}

func serverLine(m *peertest.Member, role string) string {
	return fmt.Sprintf("server.%d=%s:%d:%d:%s;%s",
		m.ID, m.Host, m.QuorumPort, m.ElectionPort, role, m.Addr())
}

func voterLines(members []*peertest.Member) (lines []string) {
	for _, m := range members {
		lines = append(lines, serverLine(m, "participant"))
	}
	return lines
}

// reconfigure replaces all server lines. It names the version that it replaces, because an attempt
// that was given up must not undo a later change.
func reconfigure(at *peertest.Member, lines []string) error {
	c, err := peertest.ConnectRawWithin(at.Addr(), newSessionRequest(), callLimit)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Auth("digest", "super:test"); err != nil {
		return err
	}
	body, err := c.MustCall(proto.OpGetData, &proto.PathWatchRequest{Path: "/zookeeper/config"})
	if err != nil {
		return err
	}
	d := proto.NewDecoder(body)
	version, err := strconv.ParseInt(peertest.Field(d.Str(), "version="), 16, 64)
	if err != nil {
		return err
	}
	_, err = c.MustCall(proto.OpReconfig, &proto.ReconfigRequest{
		NewMembers:  []byte(strings.Join(lines, ",")),
		CurConfigID: version,
	})
	return err
}

// replace begins to remove the member. The other faults may make that fail, so finishReplacement
// repeats it after the wave.
func (s *chaosRun) replace(m *peertest.Member, r *rand.Rand) func() {
	if !s.mayEmpty() {
		s.logf("  left out")
		return nothing
	}
	s.leaving = m
	return inBackground(func(ctx context.Context) error {
		return s.removeMember(ctx, m, s.Members[r.IntN(len(s.Members))])
	})
}

// finishReplacement adds the leaving member again, empty. It joins during the next wave.
func (s *chaosRun) finishReplacement() {
	m := s.leaving
	other := s.others(m)[0]
	s.await("the removal of a member", func(ctx context.Context) error {
		return s.removeMember(ctx, m, other)
	})
	s.Kill(m.ID)
	s.empty(m)
	s.await("the addition of a member", func(ctx context.Context) error {
		return s.addMember(ctx, m, other)
	})
	s.leaving = nil
	// It needs a new zoo.cfg, because the configuration that it has stored may lack its own line.
	stored, _ := filepath.Glob(filepath.Join(m.Dir, "zoo.cfg*")) // the pattern is valid
	for _, file := range stored {
		require.NoError(s.T, os.Remove(file))
	}
	s.KeepConfig = false
	s.Launch(m.ID)
	s.KeepConfig = true
}

// removeMember removes m. With a zoo.cfg it asks the member at; etcd's client chooses by itself.
func (s *chaosRun) removeMember(ctx context.Context, m, at *peertest.Member) error {
	if !s.etcdFlags {
		return reconfigure(at, voterLines(s.others(m)))
	}
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	id, err := s.memberID(ctx, m)
	if id != 0 {
		_, err = s.operator.MemberRemove(ctx, id)
	}
	return err
}

// addMember is the opposite of removeMember.
func (s *chaosRun) addMember(ctx context.Context, m, at *peertest.Member) error {
	if !s.etcdFlags {
		return reconfigure(at, voterLines(s.Members))
	}
	id, err := s.memberID(ctx, m)
	if id == 0 && err == nil {
		_, err = s.operator.MemberAdd(ctx, []string{peerURL(m)})
	}
	return err
}

// memberID returns the id under which etcd's API lists a member, or 0.
func (s *chaosRun) memberID(ctx context.Context, m *peertest.Member) (uint64, error) {
	list, err := s.operator.MemberList(ctx)
	if err != nil {
		return 0, err
	}
	for _, listed := range list.Members {
		if slices.Contains(listed.PeerURLs, peerURL(m)) {
			return listed.ID, nil
		}
	}
	return 0, nil
}
