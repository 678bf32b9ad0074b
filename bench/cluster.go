package main

import (
	"fmt"
	"os/exec"
	"slices"

	"zebu/internal/dev/freeport"
	"zebu/internal/dev/peers"
)

// ensembleSize is the number of members, unless a flag chooses another one.
const ensembleSize = 3

// ensembleSettings are the settings of all members. tickTime is part of the targets, and the other
// two have no defaults.
var ensembleSettings = []string{"tickTime=2000", "initLimit=10", "syncLimit=5"}

// newCluster returns an ensemble without members. The lines are added to every zoo.cfg.
func newCluster(dir string, lines ...string) *peers.Cluster {
	return &peers.Cluster{
		Dir:             dir,
		Lines:           slices.Concat(ensembleSettings, lines),
		OmitClientAddrs: true,
	}
}

// adminPort returns the address of a free port, and the lines that put the AdminServer there.
func adminPort() (addr string, lines []string, err error) {
	port, err := freeport.Next()
	lines = []string{
		"admin.enableServer=true",
		"admin.serverAddress=127.0.0.1",
		fmt.Sprint("admin.serverPort=", port),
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

// addEtcdMembers fills an empty cluster with n members that run etcd itself. Their flags set only
// addresses, the data directory and the log level.
func addEtcdMembers(c *peers.Cluster, program string, n int) error {
	c.Standalone = true // etcd needs no myid
	if err := c.AddMembers(nil, n); err != nil {
		return err
	}
	if err := addEtcdPorts(c); err != nil {
		return err
	}
	var members []*peers.EtcdMember
	for _, m := range c.Members {
		members = append(members, &peers.EtcdMember{
			Name:      fmt.Sprint("m", m.ID),
			DataDir:   m.DataDir(),
			ClientURL: "http://" + m.EtcdAddr(),
			PeerURL:   fmt.Sprintf("http://%s:%d", m.Host, m.QuorumPort),
		})
	}
	for i, m := range members {
		m.InitialCluster = peers.InitialCluster(members...)
		c.Members[i].Factory = &etcdFactory{program, append(m.Flags(), "--log-level=warn")}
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
