package conf

import (
	"slices"
	"testing"
	"time"
)

func TestEtcdValues(t *testing.T) {
	const etcd = base + "etcd.clientPort=2379\n"
	for text, want := range map[string]time.Duration{
		"":                                     10 * time.Minute,
		"etcd.watchProgressNotifyInterval=5s":  5 * time.Second,
		"etcd.watchProgressNotifyInterval=1ms": 100 * time.Millisecond,
		"etcd.watchProgressNotifyInterval=0":   10 * time.Minute,
	} {
		if got := mustLoad(t, etcd+text+"\n", Options{}).Etcd.ProgressInterval; got != want {
			t.Errorf("%q: %v instead of %v", text, got, want)
		}
	}
	c := mustLoad(t, etcd+"etcd.certFile=c\netcd.keyFile=k\netcd.cors=https://a.example, *\n"+
		"etcd.listenMetricsUrls=http://127.0.0.1:2381, https://[::1]:2382/\n", Options{})
	if want := []MetricsURL{{"127.0.0.1:2381", false}, {"[::1]:2382", true}}; !slices.Equal(c.Etcd.MetricsURLs, want) {
		t.Errorf("%v", c.Etcd.MetricsURLs)
	}
	if !slices.Equal(c.Etcd.CORS, []string{"https://a.example", "*"}) {
		t.Errorf("%v", c.Etcd.CORS)
	}
}
