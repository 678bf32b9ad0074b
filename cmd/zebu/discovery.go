package main

import (
	"context"
	"fmt"
	"os"

	"go.uber.org/zap"

	"zebu/discovery"
	"zebu/server"
)

var _ discovery.Source = (*server.TreeWatch)(nil)

// openDiscovery opens the ports of discovery over DNS and HTTP. If they are not configured, it
// returns nil.
func (l launch) openDiscovery(s *server.Server) (*discovery.Server, error) {
	c := &l.cfg.Discovery
	if !c.DNS.IsSet() && !c.HTTP.IsSet() {
		return nil, nil
	}
	o := discovery.Options{Log: l.log.Named("discovery"), DNS: c.DNS.String(), HTTP: c.HTTP.String(), Datacenter: c.Datacenter, TTL: c.TTL}
	var err error
	if o.NodeName, err = os.Hostname(); err != nil {
		o.NodeName = s.Addr().String()
	}
	var paths []string
	for _, p := range c.From {
		o.Places = append(o.Places, discovery.Place(p))
		paths = append(paths, p.Path)
	}
	o.Source = s.WatchTree(paths)
	d, err := discovery.Open(o)
	if err != nil {
		return nil, err
	}
	d.AddMetrics(&s.Report().Metrics.Registry)
	return d, nil
}

// runDiscovery answers queries until ctx ends. An error ends only discovery, because ZooKeeper's
// clients are more important.
func (l launch) runDiscovery(ctx context.Context, d *discovery.Server) {
	if d == nil {
		return
	}
	if err := d.Run(ctx); err != nil {
		l.log.Error("discovery failed; the server runs without it", zap.Error(err))
	}
}

// logDiscoveryAddresses prints where the server answers queries about services.
func (l launch) logDiscoveryAddresses(d *discovery.Server) {
	if d == nil {
		return
	}
	if l.json {
		l.log.Info("serving discovery", zap.Stringer("dns", d.DNSAddr()), zap.Stringer("http", d.HTTPAddr()))
		return
	}
	if addr := d.DNSAddr(); addr != nil {
		fmt.Fprintf(l.out, "Answering for services over DNS at %v.\n", addr)
	}
	if addr := d.HTTPAddr(); addr != nil {
		fmt.Fprintf(l.out, "Answering for services over HTTP at %v.\n", addr)
	}
}
