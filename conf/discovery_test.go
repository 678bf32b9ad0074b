package conf

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestDiscovery(t *testing.T) {
	c := mustLoad(t, base+"discovery.dnsPort=8600\ndiscovery.httpPort=8500\ndiscovery.from.1=curator:/services\ndiscovery.from.old=dubbo:/a/b\ndns.ttl=5s\n",
		Options{Define: []string{"discovery.from.2=nerve:/nerve"}})
	d := c.Discovery
	assert.Equal(t, "127.0.0.1:8600", d.DNS.String())
	assert.Equal(t, "127.0.0.1:8500", d.HTTP.String())
	assert.Equal(t, 5*time.Second, d.TTL)
	assert.Equal(t, "dc1", d.Datacenter)
	want := []DiscoveryPlace{{"curator", "/services"}, {"nerve", "/nerve"}, {"dubbo", "/a/b"}}
	assert.Equal(t, want, d.From)
	assert.Empty(t, c.Warnings())
	shown := 0
	for _, v := range c.Values() {
		if strings.HasPrefix(v.Key, "discovery.from.") {
			shown++
		}
	}
	if shown != 3 {
		t.Errorf("the effective configuration has %d places", shown)
	}
	c = mustLoad(t, base+"discovery.dnsPort=53\ndiscovery.address=::\ndiscovery.from.1=curator:/services\n", Options{})
	assert.Equal(t, "[::]:53", c.Discovery.DNS.String())
	assert.False(t, c.Discovery.HTTP.IsSet())
}

func TestDiscoveryErrors(t *testing.T) {
	const ports, from = "discovery.httpPort=8500\n", "discovery.from.1=curator:/services\n"
	for text, want := range map[string]string{
		ports:                           "discovery.httpPort",
		from:                            "discovery.from.1",
		"dns.ttl=5s\n":                  "dns.ttl",
		"discovery.address=0.0.0.0\n":   "discovery.address",
		ports + from + "dns.ttl=5":      "whole seconds",
		ports + from + "dns.ttl=-1s":    "whole seconds",
		ports + from + "dns.ttl=1500ms": "whole seconds",
		ports + from + "discovery.datacenter=a.b":   "letters",
		ports + from + "discovery.datacenter=addr":  "letters",
		ports + "discovery.from.1=eureka:/services": "expected curator, dubbo, serverset, nerve",
		ports + "discovery.from.1=/services":        "expected curator",
		ports + "discovery.from.1=curator:services": "path of a znode",
		ports + "discovery.from.1=curator:/a/":      "path of a znode",
		ports + "discovery.from.1=curator:/":        "path of a znode",
		ports + "discovery.from.1=curator":          "path of a znode",
		ports + from + "discovery.dnsPort=8500":     "port 8500 is also used by",
		ports + from + "discovery.dnsPort=x":        "port number",
	} {
		_, err := loadText(t, base+text+"\n", Options{})
		assert.ErrorContains(t, err, want, "%q", text)
		assert.NotContains(t, err.Error(), "\n", "%q", text)
	}
}
