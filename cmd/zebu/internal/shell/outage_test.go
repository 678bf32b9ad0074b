package shell

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/tooltest"
)

func TestHintWithoutQuorum(t *testing.T) {
	const cause = "No quorum: servers 2 and 3 are down"
	for want, srvr := range map[string]string{
		cause:           tooltest.ApacheNotServing + cause + "\n",
		"has no quorum": tooltest.ApacheNotServing,
		"with -r":       tooltest.Srvr(tooltest.ZebuVersion, "read-only", "0x5"),
	} {
		server := tooltest.FakeServer(t, tooltest.Words{"srvr": srvr})
		got := run(t, Options{Server: tooltest.UnusedAddr(t) + "," + server}, "", "ls", "/")
		assert.Equal(t, ExitConnection, got.code)
		assert.Contains(t, got.err, want)
		assert.NotContains(t, got.err, "Check that the server is running")
	}
}

func TestRefusalByALimitHasAHint(t *testing.T) {
	assert.Contains(t, describe(withPath("/", proto.ErrAPIError)).Hint, "zebu limit list")
}
