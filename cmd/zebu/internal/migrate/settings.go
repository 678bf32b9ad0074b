package migrate

import (
	"fmt"
	"os"
	"strings"

	"zebu/conf"
	"zebu/internal/preflight"
)

const (
	providerKey = "metricsProvider.className"
	// needsProvider follows providerKey in a message.
	needsProvider = " needs ZooKeeper's Prometheus provider, which Debian's and Kafka's builds lack"
	nettyFactory  = "org.apache.zookeeper.server.NettyServerCnxnFactory"
)

// knows reports whether the old release reads a setting.
func (p *plan) knows(key string) bool {
	since, _ := preflight.FirstRelease(key)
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
	hasNetty := false
	for _, v := range c.Values() {
		isFactory := strings.TrimPrefix(v.Key, "zookeeper.") == "serverCnxnFactory"
		hasNetty = hasNetty || (isFactory && v.Value == nettyFactory)
		if strings.HasSuffix(v.Key, "Store.location") && p.knows(v.Key) && isDir(v.Value) {
			problems = append(problems, v.Key+" is a directory: name a key store or a PEM file")
		}
	}
	if c.Client.SecureAddr.IsSet() && p.knows("secureClientPort") && !hasNetty {
		problems = append(problems, "secureClientPort needs serverCnxnFactory="+nettyFactory)
	}
	if problems == nil {
		return nil
	}
	return fmt.Errorf("ZooKeeper may be unable to start with %s. Nothing was changed. Edit the "+
		"file first:\n  %s", p.Config, strings.Join(problems, "\n  "))
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
