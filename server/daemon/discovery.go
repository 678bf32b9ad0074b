package daemon

import (
	"context"
	"os"

	"go.uber.org/zap"

	"zebu/server"
	"zebu/server/discovery"
)

var _ discovery.Source = (*server.TreeWatch)(nil)

// openDiscovery opens the ports of discovery over DNS and HTTP. If they are not configured, it
// returns nil.
func (d *Daemon) openDiscovery() (*discovery.Server, error) {
	c := &d.cfg.Discovery
	if !c.DNS.IsSet() && !c.HTTP.IsSet() {
		return nil, nil
	}
	o := discovery.Options{
		Log:        d.log.Named("discovery"),
		DNS:        c.DNS.String(),
		HTTP:       c.HTTP.String(),
		Datacenter: c.Datacenter,
		TTL:        c.TTL,
	}
	var err error
	if o.NodeName, err = os.Hostname(); err != nil {
		o.NodeName = d.server.Addr().String()
	}
	var paths []string
	for _, p := range c.From {
		o.Places = append(o.Places, discovery.Place(p))
		paths = append(paths, p.Path)
	}
	o.Source = d.server.WatchTree(paths)
	s, err := discovery.Open(o)
	if err != nil {
		return nil, err
	}
	s.AddMetrics(&d.server.Report().Metrics.Registry)
	return s, nil
}

// runDiscovery answers queries until ctx ends. An error ends only discovery, because ZooKeeper's
// clients are more important.
func (d *Daemon) runDiscovery(ctx context.Context) {
	if err := d.discovery.Run(ctx); err != nil {
		d.log.Error("discovery failed; the server runs without it", zap.Error(err))
	}
}
