package failover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"zebu/test/harness/peers"
)

// All members have the usual ports.
const (
	clientPort, quorumPort, electionPort = 2181, 2888, 3888
	etcdClientPort, etcdPeerPort         = 2379, 2380
)

// Settings are the lines of each zoo.cfg that have no default, or that change a time.
var Settings = []string{"tickTime=2000", "initLimit=10", "syncLimit=5"}

// cluster is the ensemble of a run.
type cluster struct {
	Setup
	network *peers.Network
	names   *nameServer // nil if the members know each other by address
	members []*member
	spares  []*member // no members at first, and stopped

	degraded    atomic.Pointer[degradation] // nil until [cluster.degrade] is called
	probeWrites atomic.Int64                // gives each a name of its own

	mu       sync.Mutex
	sessions []zkClient
}

type member struct {
	*peers.Process // the process that was started last
	c              *cluster
	id             int
	addr           string
	host           string // in all configurations: its name, or its address
	dir            string
	starts         int
	wanted, added  atomic.Bool // of a spare: a script has started it; has made it a voter
	replug         func()      // ends a script's power loss; nil if there is none
}

// startCluster starts the members and waits until they serve. Their data is in memory, so that
// other users of the disk do not change the figures.
func startCluster(setup Setup, scenario Scenario) *cluster {
	devices, err := net.Interfaces()
	check(err)
	if slices.ContainsFunc(devices, func(d net.Interface) bool { return d.Flags&net.FlagUp != 0 }) {
		log.Fatal("a run needs a new network namespace")
	}
	size := cmp.Or(scenario.members, 3)
	all := size
	if scenario.Script != nil {
		all += scenario.Script.Spares
	}
	c := &cluster{Setup: setup, network: peers.NewNetwork(all, log.Fatal)}
	data := filepath.Join(setup.Dir, "data")
	check(os.Mkdir(data, 0o700))
	check(syscall.Mount("none", data, "tmpfs", 0, ""))
	if scenario.byName {
		c.names = startNameServer(data)
	}
	for id := 1; id <= all; id++ {
		m := &member{c: c, id: id, addr: peers.MemberAddr(id), host: peers.MemberAddr(id)}
		m.dir = filepath.Join(data, strconv.Itoa(id))
		check(os.Mkdir(m.dir, 0o700))
		if scenario.byName {
			m.host = fmt.Sprintf("m%d.zebu.test", id)
			c.names.set(m.host, m.addr)
		}
		c.members = append(c.members, m)
	}
	c.members, c.spares = c.members[:size:size], c.members[size:]
	for _, m := range c.members {
		m.start()
	}
	if !within(RejoinLimit, c.allServe) {
		log.Fatal("the members do not start")
	}
	return c
}

// start starts the member, unless it runs.
func (m *member) start() {
	if m.Process != nil && !m.Ended() {
		return
	}
	arguments := m.etcdFlags
	if m.c.ZooKeeper {
		arguments = m.writeConfig
	}
	args := m.c.network.Inside(m.id, slices.Concat(m.c.Command, arguments())...)
	m.starts++
	file := filepath.Join(m.c.Dir, fmt.Sprintf("member%d-start%d.log", m.id, m.starts))
	var err error
	m.Process, err = peers.StartProcess(file, args[0], args[1:]...)
	check(err)
}

// peers returns the servers in the member's first configuration.
func (m *member) peers() []*member {
	if slices.Contains(m.c.spares, m) {
		return append(m.c.members, m)
	}
	return m.c.members
}

func (m *member) serverLine() string {
	return fmt.Sprintf("server.%d=%s:%d:%d", m.id, m.host, quorumPort, electionPort)
}

// writeConfig writes myid and zoo.cfg, and returns the path of the latter as an argument.
func (m *member) writeConfig() []string {
	if m.starts > 0 { // a reconfiguration may have changed the file
		return []string{m.dir + ".cfg"}
	}
	lines := append(slices.Clone(Settings), "dataDir="+m.dir, fmt.Sprint("clientPort=", clientPort),
		"admin.enableServer=false", fmt.Sprint("quorumListenOnAllIPs=", m.c.names != nil))
	lines = append(lines, m.c.Tuning...)
	for _, o := range m.peers() {
		lines = append(lines, o.serverLine())
	}
	check(os.WriteFile(filepath.Join(m.dir, "myid"), fmt.Appendln(nil, m.id), 0o644))
	check(os.WriteFile(m.dir+".cfg", []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	return []string{m.dir + ".cfg"}
}

func (m *member) etcdFlags() []string {
	url := func(host string, port int) string { return fmt.Sprintf("http://%s:%d", host, port) }
	var all []string
	for _, o := range m.peers() {
		all = append(all, fmt.Sprintf("m%d=%s", o.id, url(o.host, etcdPeerPort)))
	}
	return append([]string{
		fmt.Sprint("--name=m", m.id),
		"--data-dir=" + m.dir,
		"--initial-cluster=" + strings.Join(all, ","),
		"--initial-cluster-state=" + map[bool]string{false: "new", true: "existing"}[m.added.Load()],
		"--listen-client-urls=" + url("0.0.0.0", etcdClientPort),
		"--advertise-client-urls=" + url(m.host, etcdClientPort),
		"--listen-peer-urls=" + url("0.0.0.0", etcdPeerPort),
		"--initial-advertise-peer-urls=" + url(m.host, etcdPeerPort),
	}, m.c.Tuning...)
}

var zxidAndMode = regexp.MustCompile(`Zxid: 0x(\w+)\nMode: (\w+)`)

// state returns what the member says about itself. The epoch is 0 if it does not answer, or with
// ZooKeeper's API if it does not serve.
func (m *member) state() (leads bool, epoch int) {
	if m.c.ZooKeeper {
		found := zxidAndMode.FindStringSubmatch(peers.Srvr(fmt.Sprint(m.addr, ":", clientPort)))
		if found == nil {
			return false, 0
		}
		zxid, _ := strconv.ParseInt(found[1], 16, 64)
		return found[2] == "leader", max(1, int(zxid>>32))
	}
	var status struct {
		Header struct {
			ID string `json:"member_id"`
		}
		Leader   string
		RaftTerm int `json:",string"`
	}
	m.ask(http.MethodPost, "/v3/maintenance/status", &status)
	return status.Leader == status.Header.ID, status.RaftTerm
}

var web = &http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// ask sends a request to the etcd API. If it fails, the answer stays empty.
func (m *member) ask(method, path string, answer any) {
	url := fmt.Sprintf("http://%s:%d%s", m.addr, etcdClientPort, path)
	request, err := http.NewRequest(method, url, strings.NewReader("{}"))
	check(err)
	if response, err := web.Do(request); err == nil {
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		_ = json.Unmarshal(body, answer)
	}
}

func (m *member) serves() bool {
	if !m.c.ZooKeeper {
		var health struct{ Health string }
		m.ask(http.MethodGet, "/health", &health)
		return health.Health == "true"
	}
	_, epoch := m.state()
	return epoch > 0
}

func (c *cluster) allServe() bool {
	return !slices.ContainsFunc(c.members, func(m *member) bool { return !m.serves() })
}

// awaitLeader returns the leader with the latest epoch.
func (c *cluster) awaitLeader() (leader *member, epoch int) {
	found := within(time.Minute, func() bool {
		for _, m := range c.members {
			if leads, e := m.state(); leads && e > epoch {
				leader, epoch = m, e
			}
		}
		return leader != nil
	})
	if !found {
		log.Fatal("there is no leader")
	}
	return leader, epoch
}
