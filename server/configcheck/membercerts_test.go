package configcheck

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/zoocfg"
)

// serveTLS completes handshakes with the stores in dir, and returns its port.
func serveTLS(t *testing.T, dir string) int {
	store := certs.Store{Location: dir}
	o := certs.Options{Role: certs.Member, KeyStore: store, TrustStore: store}
	l := must.Get(tls.Listen("tcp", "127.0.0.1:0", must.Get(certs.New(o, zap.NewNop()))(t).ServerConfig()))(t)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_, _ = io.Copy(io.Discard, c)
			c.Close()
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

func TestCertificatesOfRunningMembers(t *testing.T) {
	root := certstest.Authority(t, "root")
	stores := func(host string) string {
		return filepath.ToSlash(certstest.Dir(t, certstest.Member(t, root, host), root))
	}
	free := func() int { return must.Get(freeport.Next())(t) }
	const config = `dataDir=%s
clientPort=0
admin.enableServer=false
initLimit=5
syncLimit=5
sslQuorum=true
ssl.quorum.keyStore.location=%s
ssl.quorum.trustStore.location=%[2]s
server.1=0.0.0.0:%d:%d
server.2=127.0.0.1:1:%d
server.3=127.0.0.1:2:%d
server.4=127.0.0.1:3:%d
`
	dir := t.TempDir()
	text := fmt.Sprintf(config, filepath.ToSlash(dir), stores("zk1"), free(), free(),
		serveTLS(t, stores("127.0.0.1")), serveTLS(t, stores("app")), free())
	check := func(more string) conf.Errors {
		return Check(conf.Options{File: zoocfg.WriteMember(t, dir, 1, text+more)}).Errors
	}
	if errs := check(""); assert.Len(t, errs, 1) {
		assert.Regexp(t, `server\.3.*its certificate CN=member .*is for app; expected 127.0.0.1`, errs[0])
	}
	assert.Empty(t, check("ssl.quorum.hostnameVerification=false\n"))
	assert.Empty(t, check("sslQuorum=false\nportUnification=true\n"))

	warnings := func(more string) string {
		file := zoocfg.WriteMember(t, dir, 1, text+more)
		return fmt.Sprint(Check(conf.Options{File: file}).Config.Warnings())
	}
	assert.Regexp(t, `server\.1.*certificate was not checked`, warnings(""))
	assert.Regexp(t, `server\.1.*replaces the others' lines`, warnings("reconfigEnabled=true\n"))
	assert.Regexp(t, `server\.5.*has no host.*reconfig`, check("server.5=0.0.0.0:4:5\n"))
}
