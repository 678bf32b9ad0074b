package server

import (
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/access/jaas"
	"zebu/internal/data/datadir"
	"zebu/internal/sys/metrics"
	"zebu/status"
)

// Report returns the status report, which answers four-letter words and AdminServer commands.
func (s *Server) Report() *status.Report { return s.report }

// serveWord answers the four-letter word at the beginning of the input. The connection ends after
// that.
func (s *Server) serveWord(c *conn) {
	c.mu.Lock()
	c.word = true
	c.received(1)
	c.mu.Unlock()
	size := 4
	if string(c.in[:4]) == "stmk" && s.report.Allows("stmk") {
		size = 12 // the trace mask follows
	}
	for len(c.in) < size {
		if c.fill() != nil {
			return
		}
	}
	if err := c.nc.SetWriteDeadline(time.Now().Add(s.cfg.Client.HandshakeTimeout)); err != nil {
		return
	}
	if err := s.report.Run(c.nc, string(c.in[:size])); err != nil {
		s.log.Debug("cannot answer a four-letter word", zap.Stringer("client", c.remote),
			zap.Error(err))
	}
}

// reportOptions returns the options of the status report.
func reportOptions(opt Options, met *metrics.Server) status.Options {
	c := opt.Config
	return status.Options{
		Config: status.Config{
			ClientPort: portOf(c.Client.Addr), SecureClientPort: portOf(c.Client.SecureAddr),
			DataDir: datadir.VersionDir(c.DataDir), DataLogDir: datadir.VersionDir(c.DataLogDir), TickTime: int(c.TickTime),
			MaxClientCnxns: c.Limits.MaxClientCnxns, MinSessionTimeout: int(c.Session.MinTimeout),
			MaxSessionTimeout: int(c.Session.MaxTimeout), Backlog: c.Client.Backlog, Initial: c.Text, ServerID: reportedID(c),
			Properties: jaas.PublicProperties(c),
		},
		Version: opt.Version, Metrics: met, Whitelist: c.FourLetterWords, ReadOnlyMode: c.ReadOnlyMode,
	}
}

// reportedID returns the id of the server. It is 0 for a standalone server, whatever myid contains.
func reportedID(c *conf.Config) int64 {
	if !c.Distributed() {
		return 0
	}
	return int64(c.Quorum.ServerID)
}

func portOf(a conf.HostPort) int {
	if !a.IsSet() {
		return -1
	}
	return a.Port
}
