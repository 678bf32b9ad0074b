package etcdflags

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

func TestValuesThatEtcdTakes(t *testing.T) {
	const secure = "--listen-client-urls=https://127.0.0.1:1 --cert-file=c --key-file=k "
	const peers = "--listen-peer-urls=https://127.0.0.1:1 "
	type F = *Flags
	type C = *conf.Config
	for _, c := range []struct {
		args, warning string
		ok            func(F, C) bool
	}{
		{"--max-request-bytes=104857600", "67108864 applies", func(_ F, c C) bool { return c.Etcd.MaxRequest == 64<<20 }},
		{"--max-request-bytes=0", "the default applies", func(_ F, c C) bool { return c.Etcd.MaxRequest == 3<<19 }},
		{"--max-txn-ops=0", "the default applies", func(_ F, c C) bool { return c.Etcd.MaxTxnOps == 128 }},
		{"--max-txn-ops=18446744073709551615", "more than", func(_ F, c C) bool { return c.Etcd.MaxTxnOps == math.MaxInt32 }},
		{"--max-txn-ops=1_000 --snapshot-count=0x10", "", func(_ F, c C) bool { return c.Etcd.MaxTxnOps == 1000 && c.Snapshot.Count == 16 }},
		{"--snapshot-count=0", "the default applies", func(_ F, c C) bool { return c.Snapshot.Count == 10000 }},
		{"--snapshot-count=1", "--snapshot-count", func(_ F, c C) bool { return c.Snapshot.Count == 2 }},
		{"--quota-backend-bytes=-5", "", func(_ F, c C) bool { return c.Etcd.Quota == -1 }},
		{"--quota-backend-bytes=", "", func(_ F, c C) bool { return c.Etcd.Quota == 0 }},
		{"--max-learners=-1", "no limit", func(f F, _ C) bool { return f.MaxLearners == nil }},
		{"--max-learners=0", "", func(f F, _ C) bool { return *f.MaxLearners == 0 }},
		{"--bcrypt-cost=99", "the default applies", func(f F, _ C) bool { return f.BcryptCost == 10 }},
		{"--auth-token-ttl=99999999999999", "more than", func(f F, _ C) bool { return f.TokenTTL == math.MaxUint32*time.Second }},
		{"--auth-token=simple,ttl=5m", "options", func(_ F, c C) bool { return c.Etcd.AuthToken == "simple" }},
		{"--self-signed-cert-validity=0", "the default applies", func(f F, _ C) bool { return f.SelfSignedYears == 1 }},
		{"--grpc-keepalive-interval=-1s", "", func(f F, _ C) bool { return f.KeepaliveInterval == 0 }},
		{"--auto-compaction-mode=revision --auto-compaction-retention=1h", "is a duration", func(_ F, c C) bool { return c.Etcd.Keep == 3600e9 && c.Etcd.Period == 0 }},
		{"--auto-compaction-retention=-1h", "never compacted", func(_ F, c C) bool { return c.Etcd.Period == 0 }},
		{"--auto-compaction-retention=10000000", "never compacted", func(_ F, c C) bool { return c.Etcd.Period == 0 }},
		{"--listen-metrics-urls=unix:///m,http://127.0.0.1:1", "", func(f F, c C) bool { return len(f.MetricsSockets) == 1 && len(c.Etcd.MetricsURLs) == 1 }},
		{"--election-timeout=5000", "", func(_ F, c C) bool { return c.Quorum.ElectionTimeout.Seconds() == 5 }},
		{"--heartbeat-interval=50", "", func(_ F, c C) bool { return c.Quorum.ElectionTimeout == 0 }},
		{"-v --peer-election-timeout=100", "etcd ignores it too", nil},

		{"--client-cert-auth --trusted-ca-file=a", "--client-cert-auth: has no effect, because no client URL", nil},
		{"--cert-file=c", "--cert-file: has no effect", func(_ F, c C) bool { return c.Etcd.CertFile == "" }},
		{"--key-file=k --client-crl-file=r", "--client-crl-file: has no effect", nil},
		{"--auto-tls", "has no effect", func(f F, _ C) bool { return !f.AutoTLS }},
		{"--listen-metrics-urls=https://127.0.0.1:1 --cert-file=c --key-file=k --trusted-ca-file=a", "plain text", func(_ F, c C) bool { return c.Etcd.TrustedCAFile == "a" }},
		{secure + "--client-cert-allowed-hostname=a", "without --trusted-ca-file", func(_ F, c C) bool { return !c.Etcd.TLSPolicy.HasAllowedNames() }},
		{secure + "--trusted-ca-file=a --client-crl-file=r", "", func(_ F, c C) bool { return c.Etcd.TLSPolicy.CRLFile == "r" }},
		{secure + "--client-crl-file=r --zookeeper-config=" + file(t, "etcd.trustedCAFile=a"), "", func(_ F, c C) bool { return c.Etcd.TLSPolicy.CRLFile == "r" }},
		{peers + "--peer-auto-tls --peer-client-cert-auth", "cannot be verified", func(f F, _ C) bool { return f.PeerTLS.SelfSigned && !f.PeerTLS.ClientCertAuth }},
		{peers + "--peer-cert-file=c --peer-key-file=k --peer-cert-allowed-cn=a", "need no certificates", func(f F, _ C) bool { return f.PeerTLS.Policy.HasAllowedNames() }},
		{peers + "--peer-auto-tls --peer-client-cert-file=c --peer-client-key-file=k", "has no effect", func(f F, _ C) bool { return f.PeerTLS.ClientCertFile == "" }},
		{peers + "--peer-cert-file=c --peer-key-file=k --peer-auto-tls --peer-client-cert-auth", "", func(f F, _ C) bool { return !f.PeerTLS.SelfSigned && f.PeerTLS.ClientCertAuth }},
	} {
		f, cfg, err := load(strings.Fields(c.args))
		if err != nil {
			t.Errorf("%s is refused: %v", c.args, err)
			continue
		}
		warnings := append(f.Warnings, cfg.Warnings()...)
		text := fmt.Sprint(warnings)
		if !strings.Contains(text, c.warning) || (c.warning == "") != (len(warnings) == 0) || strings.Contains(text, "etcd.") {
			t.Errorf("%s: the warnings are %s, expected %q", c.args, text, c.warning)
		}
		if c.ok != nil && !c.ok(f, cfg) {
			t.Errorf("%s: the flags do not have their effect:\n%+v\n%+v", c.args, f, cfg.Etcd)
		}
	}
}

func TestYAMLThatEtcdTakes(t *testing.T) {
	for _, text := range []string{
		"quota-backend-bytes: 8.589934592e+09",
		"quota-backend-bytes: 8589934592.0",
		"quota-backend-bytes: 0x200000000",
		"quota-backend-bytes: 0100000000000",
		"quota-backend-bytes: 8_589_934_592",
		"Quota-Backend-Bytes: 8589934592",
		"quota-backend-bytes: 1\nquota-backend-bytes: 8589934592",
		"a: &a 8589934592\nquota-backend-bytes: *a",
		"a: &a {quota-backend-bytes: 8589934592}\n<<: [*a]",
		"&a {quota-backend-bytes: 8589934592, <<: *a, client-transport-security: *a}",
		"\ufeff---\r\nquota-backend-bytes: 8589934592\r\n---\r\nquota-backend-bytes: 1\r\n",
		"{\n\t\"quota-backend-bytes\": 8.589934592E9\n}",
		"quota-backend-bytes: 8589934592\nversion: 3.5\nsnapshot: {count: 1}\n1: a\nname: ~",
	} {
		_, c, err := load([]string{"--config-file=" + file(t, text)})
		require.NoError(t, err, "%q", text)
		assert.EqualValues(t, 8<<30, c.Etcd.Quota, "%q", text)
	}
	for _, empty := range []string{"", "# nothing", "---\n", "{}"} {
		_, _, err := load([]string{"--config-file=" + file(t, empty)})
		assert.NoError(t, err, "%q", empty)
	}
	f, c, err := load([]string{"--config-file=" + file(t, `
name: 007
watch-progress-notify-interval: 5e+09
auto-compaction-mode: revision
auto-compaction-retention: 1e+06
enable-grpc-gateway: off
discovery-config: {client: {endpoints: [a]}}
`)})
	require.NoError(t, err)
	assert.Equal(t, "007", f.Name)
	assert.Equal(t, 5*time.Second, c.Etcd.ProgressInterval)
	assert.EqualValues(t, 1_000_000, c.Etcd.Keep)
	assert.False(t, f.JSON)
	assert.True(t, f.Discovery)
}

func TestMessagesNameWhatTheUserWrote(t *testing.T) {
	yaml, cfg := file(t, "auto-compaction-mode: x"), file(t, "etcd.maxTxnOps=0")
	for _, c := range []struct{ args, variable, want string }{
		{"--auto-compaction-retention=x", "", "--auto-compaction-retention=x: expected"},
		{"", "ETCD_CORS=x", "ETCD_CORS: --cors=x: expected"},
		{"--config-file=" + yaml, "", yaml + ":1: --auto-compaction-mode=x: expected"},
		{"--listen-client-urls=https://127.0.0.1:1 --cert-file=c", "", "--cert-file=c: is set but --key-file is not"},
		{"--zookeeper-config=" + cfg, "", cfg + ":1: etcd.maxTxnOps=0: expected"},
	} {
		if _, _, err := load(strings.Fields(c.args), c.variable); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%v, expected %q", err, c.want)
		}
	}
}
