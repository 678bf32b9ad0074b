package connect

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/memberinfo"
)

func TestDeadMemberIsNotBlamedOnItsSettings(t *testing.T) {
	var s search
	c := &contact{line: memberinfo.Member{Announced: true}}
	assert.Contains(t, s.whyNoAdminServer(c), "admin.enableServer", "its client port answers")
	c.Failure = "connection refused"
	assert.Equal(t, "it is down: connection refused", s.whyNoAdminServer(c))
	c.MayBeUp = true
	assert.Contains(t, s.whyNoAdminServer(c), "admin.enableServer", "it is only out of reach")
}
