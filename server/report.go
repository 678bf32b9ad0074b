package server

import (
	"slices"
	"strings"

	"zebu/conf"
	"zebu/conf/jaas"
	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/server/internal/env"
	"zebu/server/internal/state"
	"zebu/storage/datadir"
	"zebu/znode"
)

// reportOptions returns the options of the status report.
func reportOptions(e *env.Env, version status.Version) status.Options {
	c := e.Config
	return status.Options{
		Config: status.Config{
			ClientPort:        portOf(c.Client.Addr),
			SecureClientPort:  portOf(c.Client.SecureAddr),
			DataDir:           datadir.VersionDir(c.DataDir),
			DataLogDir:        datadir.VersionDir(c.DataLogDir),
			TickTime:          int(c.TickTime),
			MaxClientCnxns:    c.Limits.MaxClientCnxns,
			MinSessionTimeout: int(c.Session.MinTimeout),
			MaxSessionTimeout: int(c.Session.MaxTimeout),
			Backlog:           c.Client.Backlog,
			Initial:           c.Text,
			ServerID:          reportedID(c),
			Properties:        jaas.PublicProperties(c),
		},
		Version:      version,
		Metrics:      e.Metrics,
		Whitelist:    c.FourLetterWords,
		ReadOnlyMode: c.ReadOnlyMode,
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

// registerQuotas adds metrics with the sums of all quotas in a namespace. The namespace is the
// first element of a path.
func registerQuotas(met *metrics.Server, st *state.State) {
	for _, g := range []struct {
		name string
		of   func(*znode.Quota) int64
	}{
		{"quota_count_limit_per_namespace", func(q *znode.Quota) int64 { return q.CountLimit }},
		{"quota_bytes_limit_per_namespace", func(q *znode.Quota) int64 { return q.BytesLimit }},
		{"quota_count_usage_per_namespace", func(q *znode.Quota) int64 { return q.Count }},
		{"quota_bytes_usage_per_namespace", func(q *znode.Quota) int64 { return q.Bytes }},
	} {
		met.Registry.GaugeSet(g.name, func(yield func(string, int64)) {
			sumQuotas(st, g.of, yield)
		})
	}
}

func sumQuotas(st *state.State, of func(*znode.Quota) int64, yield func(string, int64)) {
	r := st.RLockUnlessStalled()
	if r == nil {
		return // the other metrics show the stall
	}
	quotas := r.Tree().Quotas()
	st.RUnlock()
	sums := map[string]int64{}
	var names []string
	for i := range quotas {
		ns, _, _ := strings.Cut(strings.TrimPrefix(quotas[i].Path, "/"), "/")
		if _, ok := sums[ns]; !ok {
			names = append(names, ns)
		}
		sums[ns] += of(&quotas[i])
	}
	slices.Sort(names)
	for _, ns := range names {
		yield(ns, sums[ns])
	}
}
