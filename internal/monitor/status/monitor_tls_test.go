package status_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/monitor/status/statustest"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

func TestOverdueCertificates(t *testing.T) {
	const day = 24 * time.Hour
	root, now := certstest.Authority(t, "root"), time.Now()
	for _, tt := range []struct {
		life, left time.Duration
		want       string
	}{
		{day, 5 * time.Hour, "0"},
		{day, 3 * time.Hour, "1"},
		{365 * day, 15 * day, "0"},
		{365 * day, 13 * day, "1"},
	} {
		end := now.Add(tt.left)
		request := ca.Request{Name: "zk", NotBefore: end.Add(-tt.life), NotAfter: end}
		store := certs.Store{Location: certstest.Dir(t, certstest.Issue(t, root, request), root)}
		source, err := certs.New(certs.Options{KeyStore: store, TrustStore: store}, zap.NewNop())
		require.NoError(t, err)
		r := statustest.New().Report()
		r.TLS.Add(source)
		if !strings.Contains(run(t, r, "mntr"), "zk_tls_overdue_certificates\t"+tt.want+"\n") {
			t.Errorf("%v of %v left: want %s", tt.left, tt.life, tt.want)
		}
	}
}
