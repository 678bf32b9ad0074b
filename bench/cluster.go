package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
)

// ensembleSize is the number of members, unless a flag chooses another one.
const ensembleSize = 3

// ensembleSettings are the settings of all members. tickTime is part of the targets, and the other
// two have no defaults.
var ensembleSettings = []string{"tickTime=2000", "initLimit=10", "syncLimit=5"}

// cluster has the running servers of a system. A single server is standalone.
type cluster struct {
	*instance
	*peers.Cluster
	options     clusterOptions
	admins      []string // the addresses of the AdminServers, if there are any
	secureAddrs []string // the addresses for TLS, if there are any
}

// clusterOptions are what a cluster has beyond the default settings.
type clusterOptions struct {
	lines    []string // added to every zoo.cfg
	etcdAPI  bool
	far      bool      // the members reach each other through farHost
	admin    bool      // each member has an AdminServer
	profiled bool      // with --profile, each member that runs zebu has the profiling endpoints
	tls      *tlsSetup // nil for no secure ports
}

// startCluster starts the servers of a system and waits until they serve.
func (in *instance) startCluster(ctx context.Context, opt clusterOptions) (*cluster, error) {
	c := &cluster{instance: in, options: opt}
	c.Cluster = &peers.Cluster{
		Dir:             in.dir,
		Lines:           slices.Concat(ensembleSettings, opt.lines),
		OmitClientAddrs: true,
	}
	in.onStop(c.KillAll)
	if err := c.addMembers(); err != nil {
		return nil, err
	}
	if err := c.LaunchAll(); err != nil {
		return nil, err
	}
	if opt.etcdAPI {
		return c, awaitEtcd(ctx, c.Members)
	}
	return c, c.AwaitAll(ctx)
}

// runsEtcd reports whether the members take etcd's flags.
func (c *cluster) runsEtcd() bool { return c.kinds[0].program != "" }

func (c *cluster) addMembers() error {
	if c.runsEtcd() {
		return addEtcdMembers(c.Cluster, c.kinds[0].program, len(c.kinds), c.options.far)
	}
	c.Standalone = len(c.kinds) == 1
	for _, k := range c.kinds {
		if err := c.addMember(k); err != nil {
			return err
		}
	}
	if c.options.etcdAPI {
		return addEtcdPorts(c.Cluster)
	}
	return nil
}

func (c *cluster) addMember(k *serverKind) error {
	m, err := c.AddMember(k.Factory)
	if err != nil {
		return err
	}
	m.Lines = slices.Clone(k.lines)
	if c.options.far {
		m.Host = farHost
		if !c.options.etcdAPI { // so clients can connect through farHost too
			m.ClientHost = nearHost
		}
	}
	profiled := c.options.profiled && c.runner.profiles != "" && k.name == "zebu"
	if profiled {
		m.Properties = []string{pprofProperty}
	}
	if profiled || c.options.admin {
		addr, lines, err := adminPort()
		if err != nil {
			return err
		}
		c.admins, m.Lines = append(c.admins, addr), append(m.Lines, lines...)
	}
	if c.options.tls != nil {
		addr, lines, err := c.options.tls.securePort()
		if err != nil {
			return err
		}
		c.secureAddrs, m.Lines = append(c.secureAddrs, addr), append(m.Lines, lines...)
	}
	return nil
}

// openTree opens n connections, spread over addrs. They are closed at the stop.
func (in *instance) openTree(
	ctx context.Context, addrs []string, n int, seed uint64,
) (*tree, error) {
	t, err := openTree(ctx, addrs, n, dataSize, seed)
	if err == nil {
		in.onStop(t.close)
	}
	return t, err
}

// profile names a CPU profile of a cluster's first member. The zero value means none.
type profile struct {
	name   string
	number int
	length time.Duration
}

// withProfile runs load. If the cluster has profiling endpoints, it also saves a profile.
func (c *cluster) withProfile(
	ctx context.Context, p profile, load func() (*Result, error),
) (*Result, error) {
	if p.name == "" || len(c.admins) == 0 {
		return load()
	}
	name := strings.NewReplacer(" % ", "-", " ", "-", ",", "").Replace(p.name)
	file := filepath.Join(c.runner.profiles, fmt.Sprintf("%s-%d.pprof", name, p.number))
	return withProfile(ctx, c.admins[0], p.length, file, load)
}

// measureLoad runs one round of a load, with the CPU time of all members. It adds the result to
// that of the earlier rounds, and prints it.
func (c *cluster) measureLoad(
	ctx context.Context, key string, p profile, load func() (*Result, error),
) error {
	res, err := measure(c.PIDs(), func() (*Result, error) { return c.withProfile(ctx, p, load) })
	if err == nil {
		err = complete(ctx, res)
	}
	if err != nil {
		return err
	}
	c.runner.results.addLoad(c.name, key, res)
	fmt.Fprintf(c.runner.progress,
		"%-7s %-28s %8.0f/s  CPU %6.2f us, client %6.2f us  p50 %v p99 %v\n",
		c.name, key, res.Rate(), serverCPU(res), res.perOp(res.ClientCPU),
		res.Latency.Quantile(.5), res.Latency.Quantile(.99))
	return nil
}

func (c *cluster) printLogs() {
	for _, m := range c.Members {
		fmt.Fprintf(c.runner.progress, "server %d:\n%s\n", m.ID, m.Server.LogTail(20))
	}
}

// asSuper is the value of --auth for the servers of [adminPort].
const asSuper = "digest:super:test"

// adminPort returns the address of a free port, and the lines that put the AdminServer there.
func adminPort() (addr string, lines []string, err error) {
	port, err := freeport.Next()
	lines = []string{
		"admin.enableServer=true",
		"admin.serverAddress=127.0.0.1",
		fmt.Sprint("admin.serverPort=", port),
		"DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
	}
	return fmt.Sprint("127.0.0.1:", port), lines, err
}

// pprofProperty turns on zebu's profiling endpoints on the AdminServer.
const pprofProperty = "zebu.pprof=true"

// addEtcdPorts gives each member a port for the etcd API.
func addEtcdPorts(c *peers.Cluster) (err error) {
	c.Lines = append(c.Lines, "etcd.clientPortAddress=127.0.0.1")
	for _, m := range c.Members {
		if m.EtcdPort, err = freeport.Next(); err != nil {
			return err
		}
	}
	return nil
}

// addEtcdMembers fills an empty cluster with n members that take etcd's flags. These set only
// addresses, the data directory and the log level.
func addEtcdMembers(c *peers.Cluster, program string, n int, far bool) error {
	c.Standalone = true // etcd needs no myid
	if err := c.AddMembers(nil, n); err != nil {
		return err
	}
	if err := addEtcdPorts(c); err != nil {
		return err
	}
	var members []*peers.EtcdMember
	for _, m := range c.Members {
		if far {
			m.Host = farHost
		}
		members = append(members, &peers.EtcdMember{
			Name:      fmt.Sprint("m", m.ID),
			DataDir:   m.DataDir(),
			ClientURL: "http://" + m.EtcdAddr(),
			PeerURL:   fmt.Sprintf("http://%s:%d", m.Host, m.QuorumPort),
		})
	}
	for i, m := range members {
		m.InitialCluster = peers.InitialCluster(members...)
		flags := append(m.Flags(), "--log-level=warn")
		if far {
			flags = append(flags, "--listen-peer-urls="+strings.Replace(m.PeerURL, farHost, nearHost, 1))
		}
		c.Members[i].Factory = &etcdFactory{program, flags}
	}
	return nil
}

// etcdFactory runs etcd with the given flags. It ignores zoo.cfg.
type etcdFactory struct {
	program string
	args    []string
}

func (e *etcdFactory) Name() string { return "etcd" }

func (e *etcdFactory) Command(string, []string) *exec.Cmd {
	return exec.Command(e.program, e.args...)
}
