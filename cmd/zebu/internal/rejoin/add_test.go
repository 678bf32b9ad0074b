package rejoin

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/servertest"
	"zebu/test/harness/must"
	"zebu/test/harness/zoocfg"
)

func TestMembersThatCheckHostsRefuseStrangers(t *testing.T) {
	const tls = "sslQuorum=true\nssl.quorum.keyStore.location=/a\nssl.quorum.trustStore.location=/a\n"
	const sasl = "quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n" +
		"quorum.auth.serverRequireSasl=true\n"
	for lines, want := range map[string]bool{
		"":   false,
		tls:  true,
		sasl: true,
		tls + "ssl.quorum.hostnameVerification=false\n": false,
	} {
		dir := t.TempDir()
		file := zoocfg.WriteMember(t, dir, 1, "dataDir="+filepath.ToSlash(dir)+"\n"+all+lines)
		cfg, _ := conf.Inspect(conf.Options{File: file})
		assert.Equal(t, want, (&member{cfg: cfg}).refusesStrangers(), lines)
	}
}

// withoutSync is a connection that breaks at a sync of the configuration.
type withoutSync struct{ net.Conn }

func (c withoutSync) Write(b []byte) (int, error) {
	op := binary.BigEndian.AppendUint32(nil, uint32(proto.OpSync))
	if bytes.Contains(b, proto.AppendStr(op, proto.ConfigPath)) {
		_ = c.Close()
		return 0, io.ErrClosedPipe
	}
	return c.Conn.Write(b)
}

// A follower that lags has an outdated configuration.
func TestConfigIsNotReadWithoutASync(t *testing.T) {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return withoutSync{c}, err
	}
	c := must.Get(client.New(client.Options{Servers: servertest.Start(t), Dial: dial}))(t)
	defer c.Close(t.Context())
	_, err := readConfig(t.Context(), c)
	assert.ErrorAs(t, err, new(*client.ConnectionError))
}
