package etcd

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
)

func TestDoctorNamesTheMemoryThatServesAList(t *testing.T) {
	zebu := peertest.Zebu(t)
	program := must.Get(zebu.LinkAsEtcd(t.TempDir()))(t)
	m := newMembers(t, "http", 1)[0]
	doctor := func() string {
		out, _ := exec.Command(zebu.Binary, "doctor", "--server", m.ClientURL).CombinedOutput()
		return string(out)
	}
	t.Setenv("GOMEMLIMIT", "100MiB")
	startMembers(t, program, nil, m)
	c := connectTo(t, m.ClientURL, nil)
	for i := range 30 {
		must.Get(c.Put(t.Context(), "/secrets/"+strings.Repeat("k", i), string(make([]byte, 1e6))))(t)
	}
	_, err := c.Get(t.Context(), "/secrets/", clientv3.WithPrefix(), clientv3.WithLimit(10_000))
	require.ErrorContains(t, err, "the response is larger than 25 MiB")
	report := doctor()
	t.Log(report)
	advice := regexp.MustCompile(`(?s)/secrets/\s+up\s+to\s+/secrets0.*GOMEMLIMIT=(\w+)`)
	named := advice.FindStringSubmatch(report)
	require.NotNil(t, named)

	m.End(os.Interrupt)
	t.Setenv("GOMEMLIMIT", named[1])
	startMembers(t, program, nil, m)
	c = connectTo(t, m.ClientURL, nil)
	assert.Len(t, must.Get(c.Get(t.Context(), "/secrets/", clientv3.WithPrefix()))(t).Kvs, 30)
	assert.NotRegexp(t, advice, doctor())
}
