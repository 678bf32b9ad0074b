package checklist

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

func TestUnfit(t *testing.T) {
	const fit = "clientPort=2181\ndataDir=/tmpdata\nautopurge.purgeInterval=1\n"
	const noAdmin, metrics = "admin.enableServer=false\n", "metricsProvider.className"
	const provider = "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n"
	const words = "4lw.commands.whitelist"
	const members = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n"
	const names = "ssl.quorum.hostnameVerification"
	const unverified = members + "db.autocreate=false\nsslQuorum=true\n" + names + "=false\n"
	for lines, want := range map[string]string{
		unverified: names,
		unverified + "ssl.quorum.trustStore.location=/ca": "",
		"":                                     "",
		"forceSync=no\nskipACL=yes":            "forceSync,skipACL",
		"zebu.exists.skipACL=true":             "zebu.exists.skipACL",
		noAdmin:                                metrics,
		"admin.serverAddress=127.0.0.1":        metrics,
		"admin.serverAddress=0:0:0:0:0:0:0:1":  metrics,
		"admin.serverAddress=::ffff:127.0.0.1": metrics,
		"admin.serverAddress=ip6-localhost":    metrics,
		"admin.serverAddress=LOCALHOST.":       metrics,
		"admin.serverAddress=127.example.com":  "",
		noAdmin + provider:                     "",
		noAdmin + provider + "metricsProvider.httpHost=localhost": metrics,
		"zebu.session.derivedPasswords=true":                      "zebu.session.derivedPasswords",
		words + "=ruok, mntr,conf,wchs":                           "",
		words + "=*":                                              words,
		words + "=ruok, cons":                                     words,
		words + "=dump":                                           words,
		words + "=wchc":                                           words,
		words + "=wchp":                                           words,
		"dataDir=/tmp/zookeeper":                                  "dataDir",
		"dataLogDir=/data/../dev/shm":                             "dataLogDir",
		"autopurge.purgeInterval=0":                               "autopurge.purgeInterval",
		members:                                                   "db.autocreate",
		members + "db.autocreate=false":                           "",
		"etcd.clientPort=2379":                                    CompactionKey,
		"etcd.clientPort=2379\n" + CompactionKey + "=1h":          "",
	} {
		file := filepath.Join(t.TempDir(), "zoo.cfg")
		require.NoError(t, os.WriteFile(file, []byte(fit+lines), 0o600))
		c, _ := conf.Inspect(conf.Options{File: file})
		assert.Equal(t, want, Encode(Decode(Encode(Unfit(c))+",later")), "%q", lines)
	}
}
