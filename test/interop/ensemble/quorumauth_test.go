package ensemble

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/proto"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
	"zebu/transport"
)

const quorumJAAS = `
QuorumServer {
	org.apache.zookeeper.server.auth.DigestLoginModule required
	user_member="sesame";
};
QuorumLearner {
	org.apache.zookeeper.server.auth.DigestLoginModule required
	username="member"
	password="sesame";
};
`

// TestQuorumAuth tests SASL between an Apache server and two zebu voters. The Apache server
// connects to one of them, and accepts a connection from the other. Then it must connect to the
// quorum port of the elected leader.
func TestQuorumAuth(t *testing.T) {
	t.Parallel()
	apache := peertest.Apache39(t)
	auth := &transport.Auth{
		DialerRequired:   true,
		User:             "member",
		Password:         "sesame",
		AccepterRequired: true,
		Users:            map[string]string{"member": "sesame"},
	}
	config := loopbackConfig(t, "participant", "participant", "participant")
	leader := config.Member(3).Addrs[0]
	events := make(chan transport.LinkEvent)
	l, err := transport.Listen(t.Context(), transport.ListenOptions{
		Net:              transport.Net{Auth: auth, Log: zaptest.NewLogger(t)},
		Addrs:            []proto.HostPort{{Host: leader.Host, Port: leader.Quorum}},
		HandshakeTimeout: 20 * time.Second,
		Link:             transport.LinkOptions{Events: events},
	})
	require.NoError(t, err)
	defer l.Close()

	m := memberConfig(t, config, 2)
	jaas := filepath.Join(m.Dir, "jaas.conf")
	require.NoError(t, os.WriteFile(jaas, []byte(quorumJAAS), 0o600))
	m.Extra = append(m.Extra, "quorum.auth.enableSasl=true", "quorum.auth.learnerRequireSasl=true", "quorum.auth.serverRequireSasl=true")
	// By default, ZooKeeper 3.9 does not permit DIGEST-MD5, because of its FIPS mode.
	m.Properties = append(m.Properties, "java.security.auth.login.config="+jaas, "zookeeper.fips-mode=false")
	startWithoutQuorum(t, apache, m)
	secure := func(o *transport.MeshOptions) { o.Auth = auth }
	dialed := startVoter(t, config, 1, 0, 0, secure)
	dialing := startVoter(t, config, 3, 0, 0, secure)
	denied := startVoter(t, loopbackConfig(t, "participant", "participant", "participant", "observer"), 4, 0, 0, func(o *transport.MeshOptions) {
		o.Auth = &transport.Auth{DialerRequired: true, User: "member", Password: "open"}
		o.Peers = transport.ElectionPeers(config)
	})
	for _, v := range []*voter{dialed, dialing} {
		d := v.awaitDecision()
		assert.EqualValues(t, 3, d.Vote.Leader)
		v.awaitPeer(2)
	}
	select {
	case e := <-events:
		require.NoError(t, e.Err)
		assert.Equal(t, proto.PacketFollowerInfo, e.Packets[0].Type)
	case <-time.After(30 * time.Second):
		t.Fatal("no follower")
	}
	assert.LessOrEqual(t, len(denied.ups), 0, "connections in spite of the wrong password")
}

// TestEnsembleAuth tests ensembles of zebu and Apache servers with SASL on both ports. A server
// with a wrong password must be refused.
func TestEnsembleAuth(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "3.9", "zebu")
	jaas := filepath.Join(t.TempDir(), "jaas.conf")
	write := func(text string) {
		require.NoError(t, os.WriteFile(jaas, []byte(text), 0o600))
	}
	write(quorumJAAS)
	e.Lines = append(e.Lines, "quorum.auth.enableSasl=true", "quorum.auth.learnerRequireSasl=true", "quorum.auth.serverRequireSasl=true")
	e.Properties = append(e.Properties, "java.security.auth.login.config="+jaas, "zookeeper.fips-mode=false")
	e.Start(1, 2, 3)
	e.Connect(10 * time.Second)[0].MustCreate("/known", "", 0)
	e.RequireSameData()

	e.Stop(1)
	write(strings.ReplaceAll(quorumJAAS, "sesame", "wrong"))
	e.Launch(1)
	wait.Until(t, "refusal", func() bool { return strings.Contains(e.Member(1).LogSinceStart(), "quorum authentication failed") })
	if mode := e.Member(1).Mode(); mode != "" {
		t.Errorf("the member has the mode %s", mode)
	}
	e.Kill(1)
	write(quorumJAAS)
	e.Start(1)
	e.RequireSameData()
}
