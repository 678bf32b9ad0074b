package shell

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/client"
	"zebu/proto"
)

func TestWhyReconfigIsRefused(t *testing.T) {
	const config = "server.1=a:1:2;3\nserver.2=b:1:2;3\nversion=1"
	for want, r := range map[string]client.Reconfig{
		"expected a client port":     {Joining: "server.3=c:1:2"},
		"is an address of server 2":  {Joining: "3=b:1:2;3"},
		"expected a server's number": {Leaving: "two"},
		"1 participants are too few": {Leaving: "2"},
	} {
		got := describe(&hintedError{withPath("", proto.ErrBadArguments), whyRefused(config, r)})
		if !strings.Contains(got.Hint, want) || got.Code != proto.ErrBadArguments.String() {
			t.Errorf("%+v: got %+v, want the hint %q", r, got, want)
		}
	}
}

func TestConfigFailsWithoutAResponse(t *testing.T) {
	isNoRead := func(op proto.OpCode, _ int) bool { return op != proto.OpGetData }
	got := run(t, intercepted(t, startWithTree(t), isNoRead), "config")
	assert.Equal(t, ExitConnection, got.code, got.err)
}
