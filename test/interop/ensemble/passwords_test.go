package ensemble

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestSessionsSurviveMigrationAndRollback opens sessions in every mix of servers. Passwords are
// secret exactly between the end of the migration and the documented step of the rollback.
func TestSessionsSurviveMigrationAndRollback(t *testing.T) {
	level.NeedLong(t)
	e := peertest.NewEnsemble(t, "3.9", "3.9", "3.9")
	e.Start(1, 2, 3)
	sessions := map[int64]*peertest.Client{}
	replace := func(id int, program peers.Factory, wantSecret bool) {
		e.Stop(id)
		e.Member(id).Factory = program
		e.Start(id)
		e.AwaitServing(1, 2, 3)
		for _, m := range e.Members {
			wait.Until(t, "the kind of passwords", func() bool { return hasSecretPasswords(t, m) == wantSecret })
			c := peertest.Connect(t, time.Minute, e.Addrs()...)
			c.MustSync()
			sessions[c.SessionID()] = c
		}
		for id, c := range sessions {
			wait.Until(t, "the reconnect", func() bool { _, err := c.Sync("/"); return err == nil })
			require.Equal(t, id, c.SessionID())
		}
	}
	for id := 1; id <= 3; id++ {
		replace(id, peertest.Zebu(t), id == 3)
	}
	e.Lines = append(e.Lines, "zebu.session.derivedPasswords=true")
	for _, program := range []peers.Factory{peertest.Zebu(t), peertest.Apache39(t)} {
		for id := 1; id <= 3; id++ {
			replace(id, program, false)
		}
	}
	assert.Len(t, sessions, 27)
}

// hasSecretPasswords reports whether a member refuses the derived password of a new session.
func hasSecretPasswords(t *testing.T, m *peertest.Member) bool {
	owner, err := peertest.ConnectRaw(m.Addr(), time.Minute)
	require.NoError(t, err)
	defer owner.Close()
	id := owner.ConnectResponse.SessionID
	derived := session.Password(id)
	guess := proto.ConnectRequest{Timeout: 4000, SessionID: id, Passwd: derived[:]}
	c, err := peertest.ConnectRawWithin(m.Addr(), &guess, time.Minute)
	require.NoError(t, err)
	defer c.Close()
	resumed, err := peertest.ResumeRaw(m.Addr(), owner)
	require.NoError(t, err)
	defer resumed.Close()
	require.Equal(t, id, resumed.ConnectResponse.SessionID, "the owner's password")
	return c.ConnectResponse.SessionID == 0
}
