package peertest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"zebu/internal/fourletter"
	"zebu/internal/freeport"
	"zebu/internal/peers"
)

// Network connects the members of a [FaultCluster].
type Network interface {
	// server returns the value of server.N for the member id in the configuration of the member
	// from.
	server(from, id int) string
	// client returns the address of a member for clients.
	client(id int) string
	// command makes a member's process run in the member's network.
	command(id int, cmd *exec.Cmd) *exec.Cmd
}

// PartitionableNetwork can drop the packets from one member to another.
type PartitionableNetwork interface {
	Network
	// Cut drops all packets from one member to another. Neither of them gets an error.
	Cut(from, to int)
	// Restore ends all cuts.
	Restore()
}

// LoopbackNetwork gives each member three ports of 127.0.0.1.
type LoopbackNetwork struct{ base int }

// NewLoopbackNetwork makes a network for n members.
func NewLoopbackNetwork(t *testing.T, n int) *LoopbackNetwork {
	t.Helper()
	return &LoopbackNetwork{FreePorts(t, 3*n)}
}

func (l *LoopbackNetwork) port(id, k int) int { return l.base + 3*(id-1) + k }

func (l *LoopbackNetwork) server(_, id int) string {
	return fmt.Sprintf("127.0.0.1:%d:%d", l.port(id, 1), l.port(id, 2))
}

func (l *LoopbackNetwork) client(id int) string { return fmt.Sprintf("127.0.0.1:%d", l.port(id, 0)) }

func (l *LoopbackNetwork) command(_ int, cmd *exec.Cmd) *exec.Cmd { return cmd }

// FreePorts returns the first of n successive free ports.
func FreePorts(t *testing.T, n int) int {
	t.Helper()
	base, err := freeport.Consecutive(n)
	if err != nil {
		t.Fatal(err)
	}
	return base
}

// The ticks are short, so that servers detect failures soon. A leader without a quorum steps down
// after faultSyncLimit ticks.
const (
	faultTick      = 200 * time.Millisecond
	faultSyncLimit = 5
)

// RecoveryLimit limits the time until an ensemble serves again after a fault.
const RecoveryLimit = 30 * time.Second

// FaultCluster is an ensemble of zebu servers that tests kill, suspend and disconnect.
type FaultCluster struct {
	t       *testing.T
	dir     string
	binary  string
	net     Network
	Members []*FaultMember
}

// FaultMember is one server of a [FaultCluster].
type FaultMember struct {
	ID   int
	Addr string
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended; nil before the first start
}

// NewFaultCluster starts an ensemble of n servers.
func NewFaultCluster(t *testing.T, n int, network Network) *FaultCluster {
	t.Helper()
	c := &FaultCluster{t: t, dir: t.TempDir(), binary: Zebu(t).Binary, net: network}
	for id := 1; id <= n; id++ {
		c.Members = append(c.Members, &FaultMember{ID: id, Addr: network.client(id)})
		if err := c.configure(id, n); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(c.end)
	for _, m := range c.Members {
		c.Start(m)
	}
	c.AwaitServing(c.Members...)
	return c
}

func (c *FaultCluster) memberDir(id int) string { return filepath.Join(c.dir, strconv.Itoa(id)) }

func (c *FaultCluster) configure(id, n int) error {
	host, port, err := net.SplitHostPort(c.net.client(id))
	if err != nil {
		return err
	}
	data := filepath.Join(c.memberDir(id), "data")
	lines := []string{
		fmt.Sprintf("tickTime=%d", faultTick.Milliseconds()), "initLimit=20", fmt.Sprintf("syncLimit=%d", faultSyncLimit),
		"dataDir=" + data, "clientPort=" + port, "clientPortAddress=" + host, "admin.enableServer=false", "4lw.commands.whitelist=*",
		"maxClientCnxns=0", "maxSessionTimeout=60000", "snapCount=2000", "zebu.sync.quorum=true",
	}
	for other := 1; other <= n; other++ {
		lines = append(lines, fmt.Sprintf("server.%d=%s", other, c.net.server(id, other)))
	}
	if err := os.MkdirAll(data, 0o755); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(data, "myid"), fmt.Appendln(nil, id), 0o644),
		os.WriteFile(filepath.Join(c.memberDir(id), "zoo.cfg"), []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

// end kills all members. If the test has failed, it logs the end of their logs.
func (c *FaultCluster) end() {
	for _, m := range c.Members {
		c.Kill(m)
	}
	if !c.t.Failed() {
		return
	}
	for _, m := range c.Members {
		// If there is no log, an empty one is shown.
		log, _ := os.ReadFile(filepath.Join(c.memberDir(m.ID), "log"))
		c.t.Logf("log of member %d ends:\n%s", m.ID, log[max(0, len(log)-6000):])
	}
}

// Start starts a member with its existing data.
func (c *FaultCluster) Start(m *FaultMember) {
	c.t.Helper()
	log, err := os.OpenFile(filepath.Join(c.memberDir(m.ID), "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	cmd := c.net.command(m.ID, exec.Command(c.binary, "server", filepath.Join(c.memberDir(m.ID), "zoo.cfg")))
	cmd.Stdout, cmd.Stderr = log, log
	peers.KillWithParent(cmd)
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	done := make(chan struct{})
	m.cmd, m.done = cmd, done
	go func() {
		_ = cmd.Wait() // tests notice the end when requests fail
		close(done)
	}()
}

// Kill kills members with SIGKILL and waits until they have ended.
func (c *FaultCluster) Kill(members ...*FaultMember) {
	for _, m := range members {
		if m.done != nil {
			_ = m.cmd.Process.Kill() // fails only if the process has ended
		}
	}
	for _, m := range members {
		if m.done != nil {
			<-m.done
		}
	}
}

// Signal sends a signal to a member.
func (c *FaultCluster) Signal(m *FaultMember, s syscall.Signal) {
	c.t.Helper()
	if err := m.cmd.Process.Signal(s); err != nil {
		c.t.Fatal(err)
	}
}

// Mode returns "leader", "follower" or "observer", or "" if the member does not serve.
func (m *FaultMember) Mode() string {
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	answer, err := fourletter.Ask(ctx, m.Addr, "srvr")
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(answer, "\nMode: ")
	mode, _, _ := strings.Cut(rest, "\n")
	return mode
}

// Leader waits for a leader among the given members, or among all.
func (c *FaultCluster) Leader(among ...*FaultMember) (leader *FaultMember) {
	c.t.Helper()
	if len(among) == 0 {
		among = c.Members
	}
	Poll(c.t, RecoveryLimit, "leader", func() bool {
		for _, m := range among {
			if m.Mode() == "leader" {
				leader = m
				return true
			}
		}
		return false
	})
	return leader
}

// Others returns all members except the given ones.
func (c *FaultCluster) Others(not ...*FaultMember) (others []*FaultMember) {
	for _, m := range c.Members {
		if !ContainsMember(not, m) {
			others = append(others, m)
		}
	}
	return others
}

// ContainsMember reports whether m is one of members.
func ContainsMember(members []*FaultMember, m *FaultMember) bool {
	for _, o := range members {
		if o == m {
			return true
		}
	}
	return false
}

// AwaitServing waits until members lead or follow.
func (c *FaultCluster) AwaitServing(members ...*FaultMember) {
	c.t.Helper()
	for _, m := range members {
		Poll(c.t, RecoveryLimit, fmt.Sprintf("service from member %d", m.ID), func() bool {
			mode := m.Mode()
			return mode == "leader" || mode == "follower"
		})
	}
}

// Addrs returns the addresses of all members for clients.
func (c *FaultCluster) Addrs() (addrs []string) {
	for _, m := range c.Members {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}
