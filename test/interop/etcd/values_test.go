package etcd

import (
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/level"
)

func TestOneAddressWithAndWithoutTLS(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	m := newMembers(t, "http", 1)[0]
	secure := strings.Replace(m.ClientURL, "http", "https", 1)
	startMembers(t, zebu, []string{"--auto-tls", "--listen-client-urls=" + secure + "," + m.ClientURL}, m)
	insecure := &tls.Config{InsecureSkipVerify: true}
	putKey(t, connectTo(t, m.ClientURL, nil), "a")
	requireKeys(t, connectTo(t, secure, insecure), 1)
	for _, p := range []probe{{url: m.ClientURL + jsonPut}, {url: secure + jsonPut, tls: insecure}} {
		assert.True(t, p.send(t), "%s fails", p.url)
	}
}

// TestBothStartWithOddValues starts etcd and zebu with the same flags.
func TestBothStartWithOddValues(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	cases := []string{
		"--max-request-bytes=104857600 --auto-compaction-mode=revision --auto-compaction-retention=1h " +
			"--cert-file=missing --key-file=missing --client-cert-auth",
		"--max-txn-ops=0 --snapshot-count=0 --quota-backend-bytes=-5 --bcrypt-cost=0 --auth-token-ttl=0",
		"--trusted-ca-file=missing --client-crl-file=missing --client-cert-allowed-hostname=a",
		"--cert-file=missing --self-signed-cert-validity=0 --grpc-keepalive-interval=-1s -v",
		// These hours overflow to a positive duration. With a negative one, etcd compacts at once,
		// and can crash while it starts.
		"--auto-compaction-retention=6000000 --auth-token=simple,a=b --max-concurrent-streams=0",
		"--peer-auto-tls --peer-client-cert-auth --listen-peer-urls=https://127.0.0.1:0",
	}
	if !level.Long() {
		cases = cases[:1]
	}
	for _, flags := range cases {
		for _, program := range []string{etcd, zebu} {
			m := newMembers(t, "http", 1)[0]
			startMembers(t, program, strings.Fields(flags), m)
			putKey(t, connectTo(t, m.ClientURL, nil), "a")
			m.End(os.Kill)
		}
	}
}
