package migrate

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/conf/zkreleases"
	"zebu/internal/client/fourletter"
)

const (
	providerKey = "metricsProvider.className"
	// needsProvider follows providerKey in a message.
	needsProvider = " needs ZooKeeper's Prometheus provider, which Debian's and Kafka's builds lack"
	nettyFactory  = "org.apache.zookeeper.server.NettyServerCnxnFactory"
	needsCodec    = "Debian's ZooKeeper drops all connections with Netty or quorum TLS, unless " +
		"you add /usr/share/java/netty-codec.jar to its CLASSPATH"
	purgeKey = "autopurge.purgeInterval"
)

// storeExtensions are those from which ZooKeeper detects the type of a store.
var storeExtensions = []string{".pem", ".jks", ".p12", ".bcfks"}

// knows reports whether the old release reads a setting.
func (p *plan) knows(key string) bool {
	since, _ := zkreleases.FirstRelease(key)
	return !since.Lacks(p.Version)
}

func (p *plan) loadsProvider(c *conf.Config) bool {
	return c.Metrics.Prometheus && p.knows(providerKey)
}

// checkSettingsForZooKeeper refuses a rollback with settings that only zebu can start with.
func (p *plan) checkSettingsForZooKeeper() error {
	c, err := p.load()
	if err != nil {
		return err
	}
	var problems []string
	if p.loadsProvider(c) && p.RanWithoutProvider {
		problems = append(problems, providerKey+needsProvider+": remove it")
	}
	problems = slices.Concat(problems, p.notationProblems(c), p.storeProblems(c))
	if c.Client.SecureAddr.IsSet() && p.knows("secureClientPort") && !hasNetty(c) {
		problems = append(problems,
			"secureClientPort needs serverCnxnFactory="+nettyFactory+". "+needsCodec)
	}
	if problems == nil {
		return nil
	}
	return fmt.Errorf("ZooKeeper may be unable to start with %s. Nothing was changed. Edit the "+
		"file first:\n  %s", p.Config, strings.Join(problems, "\n  "))
}

func hasNetty(c *conf.Config) bool {
	return slices.ContainsFunc(c.Values(), func(v conf.Value) bool {
		isFactory := strings.TrimPrefix(v.Key, "zookeeper.") == "serverCnxnFactory"
		return isFactory && v.Value == nettyFactory
	})
}

// notationProblems names the values that the old release cannot parse.
func (p *plan) notationProblems(c *conf.Config) (problems []string) {
	for _, v := range c.ExtendedValues() {
		switch {
		case !p.knows(v.Key):
		case v.Key != purgeKey:
			problems = append(problems,
				fmt.Sprintf("ZooKeeper cannot parse %v: write %s=%s", v.Source, v.Key, v.Value))
		case fourletter.IsBefore(p.Version, 10, 0):
			problems = append(problems, purgeKey+" must be a whole number of hours, without a unit")
		}
	}
	return problems
}

// storeProblems names the key stores and trust stores that the old release cannot load.
func (p *plan) storeProblems(c *conf.Config) (problems []string) {
	values := map[string]string{}
	for _, v := range c.Values() {
		values[v.Key] = v.Value
	}
	for _, v := range c.Values() {
		store, isLocation := strings.CutSuffix(v.Key, "Store.location")
		if !isLocation || v.Value == "" || !p.knows(v.Key) {
			continue
		}
		typeKey, keyFileKey := store+"Store.type", store+"Store.keyLocation"
		// The Prometheus provider has a default type.
		isDetected := strings.HasPrefix(v.Key, "ssl.") && values[typeKey] == ""
		switch {
		case isDir(v.Value):
			problems = append(problems, v.Key+" is a directory: name a key store or a .pem file")
		case isDetected && !slices.Contains(storeExtensions, filepath.Ext(v.Value)):
			problems = append(problems, "ZooKeeper cannot detect the type of "+v.Value+": set "+
				typeKey+" to PEM, PKCS12 or JKS")
		}
		if values[keyFileKey] != "" {
			problems = append(problems, keyFileKey+" is unknown to ZooKeeper: put the private key "+
				"and the certificate into one .pem file")
		}
	}
	return problems
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
