package failover

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-zookeeper/zk"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/lab"
	"zebu/test/harness/failover/steps"
)

// Scripts returns the scenarios of package steps. Their figures are the labels of their rows.
func Scripts() (all []Scenario) {
	for _, s := range steps.All() {
		all = append(all,
			Scenario{Name: "step-" + s.Name, Text: s.Title, Script: &s, members: s.Servers})
	}
	return all
}

// script is a run of a scenario in the lab's language.
type script struct {
	*cluster
	steps.Scenario
	servers []*member // by the scenario's number, from 0
	disks   *disks
	began   time.Time
	pending sync.WaitGroup // clients, and steps that take time
	admin   client         // of the first leader
	refused atomic.Int64

	mu       sync.Mutex
	commands []lab.Command
	acked    int64 // the highest version of an acknowledged write
}

func duration(t lab.Micros) time.Duration { return time.Duration(t) * time.Microsecond }

func (s *script) now() lab.Micros { return lab.Micros(time.Since(s.began).Microseconds()) }

func (s *script) sleepUntil(t lab.Micros) { time.Sleep(duration(t - s.now())) }

func runScript(setup Setup, scenario Scenario) map[Figure]float64 {
	s := &script{Scenario: *scenario.Script, disks: interceptSyncs()}
	reconfigures := slices.ContainsFunc(s.Steps, func(st lab.Step) bool {
		return st.Verb == "add" || st.Verb == "remove"
	})
	if setup.ZooKeeper {
		setup.Tuning = []string{fmt.Sprint("reconfigEnabled=", reconfigures), "skipACL=yes",
			"maxClientCnxns=0"}
	}
	r := &run{cluster: startCluster(setup, scenario)}
	if reconfigures && !setup.ZooKeeper {
		time.Sleep(5 * time.Second) // until then, etcd counts no peer as healthy
	}
	epoch := r.findRoles()
	s.cluster, s.servers = r.cluster, slices.Concat([]*member{r.leader}, r.others, r.spares)
	s.admin = s.connect(r.leader)
	createKeys(s.admin)
	clients := s.connectClients()
	fsync := duration(s.Fsync)
	s.disks.set(Syncs{fsync, fsync})
	time.Sleep(time.Second)

	s.began = time.Now()
	for _, c := range clients {
		s.pending.Go(c.run)
	}
	for _, st := range s.Steps {
		s.sleepUntil(st.At)
		log.Print(st.Text)
		s.do(st)
	}
	s.pending.Wait()
	outcome := steps.Outcome{Commands: s.commands, Refused: int(s.refused.Load())}
	for _, m := range s.members {
		_, last := m.state()
		outcome.Elected = outcome.Elected || last > epoch
	}
	figures := map[Figure]float64{}
	for i, value := range s.Judge(outcome) {
		figures[Figure(s.Rows[i].Label)] = value
	}
	return figures
}

// do runs a step, or starts it if it takes time.
func (s *script) do(st lab.Step) {
	var named []*member
	args := st.Args
	for ; len(args) > 1 && args[0] == "server"; args = args[2:] {
		named = append(named, s.servers[number(args[1])-1])
	}
	if len(args) > 0 && args[0] == "all" {
		named, args = s.servers[:s.Servers], args[1:]
	}
	switch st.Verb {
	case "heal":
		s.network.Restore()
	case "burst":
		for range number(args[0]) {
			s.pending.Go(func() { _ = s.admin.set(probeKeys, random(s.Size)) })
		}
	default:
		for _, m := range named {
			s.doAt(m, st.Verb, args)
		}
	}
}

func (s *script) doAt(m *member, verb string, args []string) {
	switch verb {
	case "power":
		m.replug = s.network.Temporarily(func() { s.network.Unplug(m.id) })
		m.End(syscall.SIGKILL)
	case "crash":
		m.End(syscall.SIGKILL)
	case "start":
		if m.replug != nil {
			m.replug()
			m.replug = nil
		}
		m.wanted.Store(true)
		if s.ZooKeeper || m.id <= s.Servers || m.added.Load() { // etcd exits unless it is a member
			m.start()
		}
	case "isolate":
		s.isolate(m)
	case "flap": // off TIME on TIME times N
		off, err := time.ParseDuration(args[1])
		on, err2 := time.ParseDuration(args[3])
		check(errors.Join(err, err2))
		s.pending.Go(func() { s.flap(m, off, on, number(args[5])) })
	case "disk":
		fsync := duration(s.Fsync) * time.Duration(number(strings.TrimPrefix(args[0], "x")))
		s.disks.setFor(m.PID(), Syncs{fsync, fsync})
	case "add", "remove":
		s.pending.Go(func() { s.reconfigure(m, verb == "add") })
	}
}

func number(word string) int {
	n, err := strconv.Atoi(word)
	check(err)
	return n
}

// reconfigure asks the first leader to add or remove a voter, and counts a refusal.
func (s *script) reconfigure(m *member, add bool) {
	var err error
	if s.ZooKeeper {
		err = s.admin.(zkClient).reconfigure(m, add)
	} else {
		err = s.admin.(etcdClient).reconfigure(m, add)
	}
	if err != nil {
		log.Print("refused: ", err)
		s.refused.Add(1)
		return
	}
	m.added.Store(add)
	if add && m.wanted.Load() {
		m.start()
	}
}

// reconfigure returns no error if the change was proposed, even if that has cost the quorum.
func (c zkClient) reconfigure(m *member, add bool) error {
	joining, leaving := []string{m.serverLine() + fmt.Sprint(";", clientPort)}, []string(nil)
	if !add {
		joining, leaving = nil, []string{strconv.Itoa(m.id)}
	}
	err := await(etcdTimeout, func() error {
		_, err := c.IncrementalReconfig(joining, leaving, -1)
		return err
	})
	if errors.Is(err, errNoAnswer) || errors.Is(err, zk.ErrConnectionClosed) {
		return nil
	}
	return err
}

func (c etcdClient) reconfigure(m *member, add bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	urls := []string{fmt.Sprintf("http://%s:%d", m.host, etcdPeerPort)}
	if add {
		_, err := c.MemberAdd(ctx, urls)
		return err
	}
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	check(err)
	var id uint64
	for _, listed := range list.Members {
		if slices.Equal(listed.PeerURLs, urls) {
			id = listed.ID
		}
	}
	_, err = c.MemberRemove(ctx, id)
	return err
}
