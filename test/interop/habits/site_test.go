package habits

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

type member = peertest.Member

// machines is the number of members that a row can use.
const machines = 6

// site is an ensemble during one row, and what its operator has configured.
type site struct {
	*peertest.Ensemble
	isZebu, etcd bool
	size         int
	tools        string // a directory with the programs for the operator's commands
	configs      map[*member]*config
	leader       *member // the member that led at the last batch of writes
	side         who     // after a split, the members that the operator looks at; nil before
	written      string
	session      *peertest.RawClient // see hold
	badNames     map[string]bool     // the names that checkNames has reported
}

// config is what a member gets at its next start.
type config struct {
	servers   []int       // the ids in its server lines, or in --initial-cluster
	observers []int       // those of them that are observers
	relays    map[int]int // the ports through which it reaches the quorum ports of others, by id
	settings  []string    // further lines of zoo.cfg, or further flags
	admin     string      // a free port for the AdminServer
}

// quickZooKeeper returns a ZooKeeper with an archive of its loaded classes. That halves the cost
// of a start, and the grid has hundreds of them. An older Java ignores the options.
func quickZooKeeper(t *testing.T) *peers.Java {
	archive := filepath.Join(t.TempDir(), "classes.jsa")
	with := func(option string) *peers.Java {
		java := peertest.Apache39(t)
		options := []string{"-XX:+IgnoreUnrecognizedVMOptions", option}
		java.Options = slices.Concat(java.Options, options)
		return java
	}
	s := newSite(t, runbook{}, peertest.Apache39(t))
	s.Member(2).Factory = with("-XX:ArchiveClassesAtExit=" + archive)
	sequence(start(ids(1, 2)), write("a"), stop(started))(s)
	return with("-XX:SharedArchiveFile=" + archive)
}

// newSite prepares the members of the peer, or those of zebu if zooKeeper is nil.
func newSite(t *testing.T, h runbook, zooKeeper *peers.Java) *site {
	s := &site{
		Ensemble: peertest.NewEmptyEnsemble(t, "tickTime=200", "initLimit=50", "syncLimit=25",
			"preAllocSize=64", "maxSessionTimeout=60000"),
		isZebu:   zooKeeper == nil,
		etcd:     h.etcd,
		size:     cmp.Or(h.size, 3),
		tools:    t.TempDir(),
		configs:  map[*member]*config{},
		badNames: map[string]bool{},
	}
	s.Standalone = true // each member has its own server lines, which launch writes
	s.KeepConfig = slices.Contains(h.settings, reconfigEnabled)
	s.Properties = []string{peertest.SuperDigest}
	for range machines {
		m := s.AddServer(nil)
		m.Factory = s.factory(m, zooKeeper)
		s.configs[m] = &config{settings: h.settings, admin: strconv.Itoa(peertest.FreePort(t))}
		require.NoError(t, os.MkdirAll(m.Dir, 0o755))
	}
	if s.size > 1 || s.etcd || s.KeepConfig {
		servers(all, []int{1, 2, 3, 4, 5, 6}[:s.size]...)(s)
	}
	programs := map[string]string{"zebu": peertest.Zebu(t).Binary}
	if s.etcd {
		programs["etcdctl"] = peertest.Etcdctl(t).Path
		programs["etcdutl"] = peertest.Etcdutl(t).Path
	}
	for name, path := range programs {
		require.NoError(t, os.Symlink(path, filepath.Join(s.tools, name)))
	}
	return s
}

func (s *site) factory(m *member, zooKeeper *peers.Java) peers.Factory {
	switch {
	case s.etcd && s.isZebu:
		return etcdFactory{s, m, []string{peertest.Zebu(s.T).Binary, "etcd"}}
	case s.etcd:
		return etcdFactory{s, m, []string{peertest.NewEtcdTool(s.T, "etcd").Path}}
	case s.isZebu:
		return peertest.Zebu(s.T)
	}
	return zooKeeper
}

// etcdFactory starts a member with etcd's flags. The member does not read its zoo.cfg.
type etcdFactory struct {
	s       *site
	m       *member
	program []string
}

func (f etcdFactory) Name() string { return filepath.Base(f.program[0]) }

func (f etcdFactory) Command(string, []string) *exec.Cmd {
	args := slices.Concat(f.program[1:], f.s.etcdMember(f.m).Flags(), f.s.configs[f.m].settings)
	return exec.Command(f.program[0], args...)
}

func (s *site) etcdMember(m *member) *peers.EtcdMember {
	describe := func(m *member) *peers.EtcdMember {
		return &peers.EtcdMember{
			Name:      fmt.Sprint("m", m.ID),
			DataDir:   m.DataDir(),
			ClientURL: "http://" + m.Addr(),
			PeerURL:   fmt.Sprintf("http://%s:%d", m.Host, m.QuorumPort),
		}
	}
	var cluster []*peers.EtcdMember
	for _, id := range s.configs[m].servers {
		cluster = append(cluster, describe(s.Member(id)))
	}
	described := describe(m)
	described.InitialCluster = peers.InitialCluster(cluster...)
	return described
}

// run takes the steps of a row. If zebu then waits, it runs the command that zebu prints.
func (s *site) run(h runbook) outcome {
	present := func(s *site) []*member {
		return slices.DeleteFunc(all(s), func(m *member) bool { return m.ID == h.absent })
	}
	first := start(present)
	if h.absent != 0 {
		first = startWithout(present)
	}
	for _, do := range slices.Concat(h.setup, []step{first, write("a")}, h.steps) {
		do(s)
		s.checkNames()
	}
	wayOut := s.settle()
	if wayOut != nil {
		s.follow(*wayOut)
		s.settle()
	}
	got := s.observe()
	got.command = wayOut != nil
	s.checkNames()
	return got
}

// launch starts a member with its configuration. Like the script of a pod, it writes myid.
func (s *site) launch(m *member) {
	c := s.configs[m]
	m.Lines = nil
	variables := strings.NewReplacer("$home", m.Dir, "$admin", c.admin)
	for _, line := range c.settings {
		m.Lines = append(m.Lines, variables.Replace(line))
	}
	for _, id := range c.servers {
		listed := *s.Member(id)
		listed.Observer = slices.Contains(c.observers, id)
		listed.QuorumPort = cmp.Or(c.relays[id], listed.QuorumPort)
		m.Lines = append(m.Lines, serverLine(&listed))
	}
	if !s.etcd && len(c.servers) > 0 {
		require.NoError(s.T, os.MkdirAll(m.DataDir(), 0o755))
		id := []byte(strconv.Itoa(m.ID))
		require.NoError(s.T, os.WriteFile(filepath.Join(m.DataDir(), "myid"), id, 0o644))
	}
	s.Launch(m.ID)
}

func serverLine(m *member) string { return fmt.Sprintf("server.%d=%s", m.ID, m.ServerLine()) }

// stop stops a member, which may have ended by itself.
func (s *site) stop(m *member) {
	if hasEnded(m) {
		m.Server = nil
		return
	}
	s.Stop(m.ID)
}

func hasEnded(m *member) bool {
	select {
	case <-m.Server.Done():
		return true
	default:
		return false
	}
}

// shell runs a script in the directory of a member. That has "data", and in some rows "logs".
func (s *site) shell(m *member, script string) (string, error) {
	ctx, cancel := context.WithTimeout(s.T.Context(), wait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = m.Dir
	cmd.Env = append(os.Environ(), "PATH="+s.tools+":"+os.Getenv("PATH"),
		"shared="+s.Dir, "leader="+s.leader.Dir, "admin="+s.configs[m].admin)
	if s.etcd {
		self := s.etcdMember(m)
		cmd.Env = append(cmd.Env, "ETCDCTL_ENDPOINTS="+s.address(s.leader),
			"name="+self.Name, "peer="+self.PeerURL, "cluster="+self.InitialCluster)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("member %v: %s: %w\n%s", m, script, err, out)
	}
	return string(out), err
}

// address returns the name of a member for "zebu status" and etcdctl.
func (s *site) address(m *member) string {
	if s.etcd {
		return "http://" + m.Addr()
	}
	return m.Addr()
}

var (
	// scriptPattern is what operators' scripts look for.
	scriptPattern = regexp.MustCompile(`log|snapshot`)
	// foreignName matches the names that ZooKeeper and Badger have chosen.
	foreignName = regexp.MustCompile(`^(log|snapshot)\.[0-9a-f]+$|^\d+\.vlog$`)
)

// checkNames looks in version-2 for zebu's own names that a script takes for logs or snapshots.
func (s *site) checkNames() {
	if !s.isZebu {
		return
	}
	_ = filepath.WalkDir(s.Dir, func(path string, _ fs.DirEntry, _ error) error {
		name := filepath.Base(path)
		misleads := scriptPattern.MatchString(name) && !foreignName.MatchString(name)
		if misleads && strings.Contains(path, "/version-2/") && !s.badNames[name] {
			s.badNames[name] = true
			s.T.Errorf("a script takes %s for a log or a snapshot", strings.TrimPrefix(path, s.Dir))
		}
		return nil // a running server may remove a file during the walk
	})
}
