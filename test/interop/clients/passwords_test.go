package clients

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestRollbackKeepsSessions takes the session of each client library through the documented
// rollback of a standalone server, and through another upgrade. That works only if the library
// adopts the password of each handshake.
func TestRollbackKeepsSessions(t *testing.T) {
	level.NeedLong(t)
	previous, err := peers.Releases[len(peers.Releases)-1].Build(t.Context())
	peertest.RequirePeer(t, err)
	for name, old := range map[string]peers.Factory{"ZooKeeper": peertest.Apache39(t), "zebu": previous} {
		for _, kind := range drivers() {
			t.Run(name+"/"+kind.name, func(t *testing.T) { rollBackStandalone(t, kind, old) })
		}
	}
}

func rollBackStandalone(t *testing.T, kind *driverKind, old peers.Factory) {
	zebu, config := peertest.Zebu(t), scenarioConfig(t.TempDir())
	p := &scenarioRun{t: t, kind: kind, factory: old, proxies: map[string]*peertest.Proxy{}, norm: newNormaliser()}
	p.server, p.driver = peertest.StartServer(t, old, config), kind.start(t)
	defer p.driver.Close()
	var sessions []string
	for i, next := range []struct {
		factory peers.Factory
		lines   []string
	}{{zebu, nil}, {zebu, []string{"zebu.session.derivedPasswords=true"}}, {old, nil}, {zebu, nil}, {zebu, nil}} {
		s := string(rune('A' + i))
		sessions = append(sessions, s)
		p.run("connect " + s + "\ncreate " + s + " /" + s + " x open e")
		p.factory, p.server.Config.Extra = next.factory, slices.Concat(config.Extra, next.lines)
		p.restart(false)
		for _, s := range sessions {
			p.run("waitstate " + s + " connected")
			require.Contains(t, p.do("exists "+s+" /"+s+" 0"), "stat=", "session %s after restart %d", s, i+1)
		}
	}
}
