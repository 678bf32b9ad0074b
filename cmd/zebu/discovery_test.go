package main

import (
	"testing"

	"zebu/conf"
	"zebu/discovery"
)

func TestStatusOfDiscovery(t *testing.T) {
	const mntr = "zk_discovery_services\t12\nzk_discovery_instances\t345\nzk_discovery_invalid\t1\nzk_discovery_dns_questions\t6789\n" +
		"zk_discovery_http_requests\t10\nzk_discovery_waiting\t2\n"
	w := words{"srvr": srvrText(zebuVersion, "standalone", "0x5"), "mntr": apacheMntr + mntr}
	for name, args := range map[string][]string{"status-discovery.golden": nil, "status-discovery-json.golden": {"-o", "json"}} {
		addrs := []string{fakeServer(t, w)}
		out, code := runStatus(t, append(args, addrs...)...)
		if code != 0 {
			t.Errorf("exit code %d", code)
		}
		golden(t, name, withFixedPorts(out, addrs))
	}
}

// Package discovery must know all layouts that the configuration accepts.
func TestDiscoveryLayouts(t *testing.T) {
	for _, layout := range conf.DiscoveryLayouts {
		if !discovery.IsLayout(layout) {
			t.Errorf("%s is unknown", layout)
		}
	}
}
