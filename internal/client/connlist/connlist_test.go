package connlist

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/journal"
)

func TestOwner(t *testing.T) {
	write := journal.Event{Kind: journal.Session, Session: "0x7", Client: "a:1"}
	write.Users = []string{"ann"}
	events, conns := []journal.Entry{{Event: write}}, Table{}
	assert.Contains(t, conns.Owner(8, events).String(), "unknown")
	assert.Contains(t, conns.Owner(7, events).String(), "last seen at a:1 (ann)")
	conns.AddResponse("2", &Response{Secure: []Conn{{Session: 7, Client: "a:2", Established: 2}}})
	conns.AddResponse("3", &Response{Plain: []Conn{{Session: 7, Client: "a:1", Established: 1}}})
	assert.Equal(t, "a:2 (ann), connected to server 2", conns.Owner(7, events).String())
	assert.True(t, conns[7].Secure)
}
