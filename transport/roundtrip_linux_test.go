package transport

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
)

// A wrapper that hides the socket would turn zebu.earlyCommit=auto off.
func TestLinkReportsItsRoundTrip(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	secure := func(host string, acceptsPlain bool) Net {
		s := newTestTLS(t, certstest.Member(t, root, host), root)
		s.o.AcceptPlain, s.o.CheckDialed = acceptsPlain, false
		return s.net()
	}
	for name, ends := range map[string][2]Net{
		"plain text":                   {},
		"TLS":                          {secure("zk1", false), secure("zk2", false)},
		"TLS on a unified port":        {secure("zk1", true), secure("zk2", false)},
		"plain text on a unified port": {secure("zk1", true), {}},
	} {
		l := newLeader(t, func(o *ListenOptions) { o.Net = ends[0] })
		assert.Positive(t, must.Get(follow(t, l, ends[1], 2))(t).MinRoundTrip(), name)
	}
}
