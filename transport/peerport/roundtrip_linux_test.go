package peerport

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
)

// A wrapper that hides the socket would turn zebu.earlyCommit=auto off.
func TestQuorumConnectionReportsItsRoundTrip(t *testing.T) {
	authority := certstest.Authority(t, "ca")
	dir := certstest.Dir(t, certstest.Member(t, authority, "127.0.0.1"), authority)
	withTLS := must.Get(NewTLS(TLSOptions{
		CertFile:      filepath.Join(dir, "tls.crt"),
		KeyFile:       filepath.Join(dir, "tls.key"),
		TrustedCAFile: filepath.Join(dir, "ca.crt"),
	}, zap.NewNop()))(t)
	for _, secure := range []*TLS{nil, withTLS} {
		p, addr := serve(t, secure, State{Members: members(t)})
		l, other := p.Quorum.Listen(), New(1, secure, zap.NewNop())
		dialed := must.Get(other.Quorum.Dial(t.Context(), "tcp", quorumAddress(addr)))(t)
		accepted := must.Get(l.Accept())(t)
		assert.Positive(t, sock.MinRoundTrip(accepted), secure.Scheme())
		dialed.Close()
		accepted.Close()
		l.Close()
	}
}
