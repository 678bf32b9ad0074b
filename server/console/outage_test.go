package console

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/quorum/recovery"
)

func TestDivergedMemberShowsBothChoicesBesideALeader(t *testing.T) {
	current := memberinfo.RecoveryReport{ID: 1, Standing: recovery.Intact, Zxid: 2}
	origin := recovery.Branch(7)
	left := memberinfo.RecoveryReport{ID: 2, Standing: recovery.Outside, Origin: origin, Zxid: 9}
	assert.Regexp(t, "zebu rejoin.*zebu recover", adviseRecovery([]member{
		{Address: "a", Role: status.Leader, remains: &current},
		{Address: "b", Role: looking, remains: &left},
	}))
}

func TestMemberWithoutALeaderIsAskedForItsRecoveryReport(t *testing.T) {
	report := &memberinfo.RecoveryReport{ID: 2, Standing: recovery.Intact, Zxid: 9}
	responses := map[string]string{"srvr": status.ErrNotServing, "zxid": "0x9\n" + report.Line()}
	c := new(console)
	c.Dial = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			word, _ := io.ReadAll(io.LimitReader(far, 4))
			_, _ = io.WriteString(far, responses[string(word)])
		}()
		return near, nil
	}
	synctest.Test(t, func(t *testing.T) { // so that load cannot cause a timeout
		assert.Equal(t, report, c.ask(2, unusedAddr).remains)
	})
}
