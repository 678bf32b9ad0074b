package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"zebu/test/harness/freeport"
)

// Member is one server of an ensemble: its data directory, its ports, and its process while it
// runs. Between two starts, a test may replace ZooKeeper by zebu and the reverse.
type Member struct {
	ID                                   int
	Observer                             bool
	Host                                 string // address for the other members
	ClientHost                           string // address for clients
	Dir                                  string
	QuorumPort, ElectionPort, ClientPort int
	EtcdPort                             int      // port of the etcd API; 0 for none
	Lines, Properties                    []string // added to those of the ensemble
	Factory                              Factory
	Server                               *Server // nil before its start, and after a test stops it
	// Proxies has, by id, the ports that this member dials instead of those of another member.
	Proxies map[int]ProxyPorts
	logged  int // length of the log at the last start
}

// ProxyPorts are the ports of the proxies to a member. Zero means a direct connection.
type ProxyPorts struct{ Quorum, Election int }

// Addr returns the address for clients.
func (m *Member) Addr() string { return fmt.Sprintf("%s:%d", m.ClientHost, m.ClientPort) }

// EtcdAddr returns the address for clients of the etcd API.
func (m *Member) EtcdAddr() string { return fmt.Sprintf("%s:%d", m.ClientHost, m.EtcdPort) }

// DataDir returns the directory that contains myid and version-2.
func (m *Member) DataDir() string { return filepath.Join(m.Dir, "data") }

func (m *Member) String() string { return fmt.Sprintf("%d (%s)", m.ID, m.Factory.Name()) }

// ServerLine returns the value of server.N for this member in zoo.cfg.
func (m *Member) ServerLine() string { return m.peerAddr(ProxyPorts{}) + ";" + m.Addr() }

// peerAddr returns the part of the server line before the address for clients.
func (m *Member) peerAddr(proxy ProxyPorts) string {
	role := "participant"
	if m.Observer {
		role = "observer"
	}
	quorum, election := cmp.Or(proxy.Quorum, m.QuorumPort), cmp.Or(proxy.Election, m.ElectionPort)
	return fmt.Sprintf("%s:%d:%d:%s", m.Host, quorum, election, role)
}

// LogSinceStart returns what the server has logged since its last start.
func (m *Member) LogSinceStart() string {
	if m.Server == nil {
		return ""
	}
	return m.Server.Log()[m.logged:]
}

// Mode returns the mode that srvr reports, or "" if the server does not serve.
func (m *Member) Mode() string {
	text, err := FourLetterWord(m.Addr(), "srvr")
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(text, "\nMode: ")
	mode, _, _ := strings.Cut(rest, "\n")
	return mode
}

// EarlyCommitLine returns the setting for a test that has drawn whether to force early commit on.
// With ZEBU_EARLY_COMMIT=true it is always on. Releases without that setting only warn about it.
func EarlyCommitLine(drawn bool) string {
	return fmt.Sprint("zebu.earlyCommit=", drawn || os.Getenv("ZEBU_EARLY_COMMIT") == "true")
}

// Cluster configures and starts the servers of an ensemble. Only Dir is required.
type Cluster struct {
	Dir     string    // contains the directories of the members
	Members []*Member // by id, from 1
	Lines   []string  // added to every zoo.cfg
	// Properties are Java system properties for all members.
	Properties []string
	// OmitClientAddrs leaves the addresses for clients out of the server lines.
	OmitClientAddrs bool
	// Standalone leaves out myid and the server lines. Set it before the member is added.
	Standalone bool
	// KeepConfig keeps zoo.cfg as the server has rewritten it, also when it starts again.
	KeepConfig bool
	// EarlyCommit adds zebu.earlyCommit=true for zebu members, unless their lines have that setting.
	// On loopback, its default means off.
	EarlyCommit bool
}

// AddMember adds a voter that f starts, with free ports of 127.0.0.1. The caller may change the
// member before its start. Members that run already do not have it in their configuration.
func (c *Cluster) AddMember(f Factory) (*Member, error) {
	id := len(c.Members) + 1
	name := strconv.Itoa(id)
	m := &Member{
		ID:         id,
		Factory:    f,
		Dir:        filepath.Join(c.Dir, name),
		Host:       "127.0.0.1",
		ClientHost: "127.0.0.1",
		Proxies:    map[int]ProxyPorts{},
	}
	for _, port := range []*int{&m.QuorumPort, &m.ElectionPort, &m.ClientPort} {
		var err error
		if *port, err = freeport.Next(); err != nil {
			return nil, err
		}
	}
	c.Members = append(c.Members, m)
	if c.Standalone {
		return m, nil
	}
	if err := os.MkdirAll(m.DataDir(), 0o755); err != nil {
		return nil, err
	}
	return m, os.WriteFile(filepath.Join(m.DataDir(), "myid"), []byte(name), 0o644)
}

// AddMembers calls [Cluster.AddMember] n times.
func (c *Cluster) AddMembers(f Factory, n int) error {
	for range n {
		if _, err := c.AddMember(f); err != nil {
			return err
		}
	}
	return nil
}

// serverLines returns the server.N lines for the zoo.cfg of m.
func (c *Cluster) serverLines(m *Member) (lines []string) {
	if c.Standalone {
		return nil
	}
	for _, o := range c.Members {
		line := fmt.Sprintf("server.%d=%s", o.ID, o.peerAddr(m.Proxies[o.ID]))
		if !c.OmitClientAddrs {
			line += ";" + o.Addr()
		}
		lines = append(lines, line)
	}
	return lines
}

// LaunchMember starts a member with the data that it has. It does not wait until the member serves.
func (c *Cluster) LaunchMember(m *Member) error {
	config := Config{
		Dir:        m.Dir,
		Host:       m.ClientHost,
		Port:       m.ClientPort,
		Properties: slices.Concat(c.Properties, m.Properties),
		Extra:      slices.Concat(c.Lines, m.Lines, c.serverLines(m)),
	}
	if m.EtcdPort != 0 && m.Factory.Name() == "zebu" {
		config.Extra = append(config.Extra, fmt.Sprintf("etcd.clientPort=%d", m.EtcdPort))
	}
	isChosen := slices.ContainsFunc(slices.Concat(config.Extra, config.Properties),
		func(line string) bool { return strings.Contains(line, "zebu.earlyCommit") })
	if c.EarlyCommit && !isChosen && !c.Standalone && m.Factory.Name() == "zebu" {
		config.Extra = append(config.Extra, EarlyCommitLine(true))
	}
	if before, err := os.Stat(filepath.Join(m.Dir, "server.log")); err == nil {
		m.logged = int(before.Size())
		config.KeepFile = c.KeepConfig
	}
	s, err := Launch(m.Factory, config)
	if err != nil {
		return err
	}
	m.Server = s
	return nil
}

// LaunchAll starts all members. It does not wait until they serve.
func (c *Cluster) LaunchAll() error {
	for _, m := range c.Members {
		if err := c.LaunchMember(m); err != nil {
			return err
		}
	}
	return nil
}

// AwaitAll waits until all members serve. All must have been started.
func (c *Cluster) AwaitAll(ctx context.Context) error {
	for _, m := range c.Members {
		if err := m.Server.AwaitServing(ctx); err != nil {
			return fmt.Errorf("%w; end of its log:\n%s", err, m.Server.LogTail(20))
		}
	}
	return nil
}

// KillAll kills the members that run, and waits until they have ended.
func (c *Cluster) KillAll() {
	for _, m := range c.Members {
		if m.Server != nil {
			m.Server.Kill()
		}
	}
}

// CurrentLeader returns the member that leads now. It does not wait for an election.
func (c *Cluster) CurrentLeader() (*Member, error) {
	for _, m := range c.Members {
		if m.Mode() == "leader" {
			return m, nil
		}
	}
	return nil, errors.New("there is no leader")
}

// Addrs returns the addresses of all members for clients.
func (c *Cluster) Addrs() (addrs []string) {
	for _, m := range c.Members {
		addrs = append(addrs, m.Addr())
	}
	return addrs
}

// PIDs returns the process ids of all members. All must have been started.
func (c *Cluster) PIDs() (pids []int) {
	for _, m := range c.Members {
		pids = append(pids, m.Server.PID())
	}
	return pids
}
