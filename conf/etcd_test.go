package conf

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestEtcdValues(t *testing.T) {
	const etcd = base + "etcd.clientPort=2379\n"
	for text, want := range map[string]time.Duration{
		"":                                     10 * time.Minute,
		"etcd.watchProgressNotifyInterval=5s":  5 * time.Second,
		"etcd.watchProgressNotifyInterval=1ms": 100 * time.Millisecond,
		"etcd.watchProgressNotifyInterval=0":   10 * time.Minute,
	} {
		assert.Equal(t, want, mustLoad(t, etcd+text+"\n", Options{}).Etcd.ProgressInterval,
			"%q", text)
	}
	c := mustLoad(t, etcd+"etcd.certFile=c\netcd.keyFile=k\netcd.cors=https://a.example, *\n"+
		"etcd.listenMetricsUrls=http://127.0.0.1:2381, https://[::1]:2382/\n", Options{})
	want := []MetricsURL{{"127.0.0.1:2381", false}, {"[::1]:2382", true}}
	assert.Equal(t, want, c.Etcd.MetricsURLs)
	assert.Equal(t, []string{"https://a.example", "*"}, c.Etcd.CORS)
}
