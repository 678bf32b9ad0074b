package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/test/harness/peers"
)

// settings are part of every server's configuration. They raise limits that would restrict the
// benchmark. Everything else has its default, including fsync.
var settings = []string{
	"tickTime=2000", "maxSessionTimeout=600000", "globalOutstandingLimit=100000",
}

// nettyLine gives Apache ZooKeeper its other network layer, which is faster under some loads.
const nettyLine = "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"

// serverKind is a kind of server to measure.
type serverKind struct {
	name string
	peers.Factory
	program string   // a program that takes etcd's flags; "" if Factory starts the server
	lines   []string // added to its configuration
	version string   // what srvr reports; set by the start for the phases
}

// newKind returns the kind of ZooKeeper server with a name.
func newKind(ctx context.Context, name, zebuBinary string) (k *serverKind, err error) {
	k = &serverKind{name: name}
	switch name {
	case "zebu":
		k.Factory, err = zebuFactory(ctx, zebuBinary)
	case "apache":
		k.Factory, err = apacheFactory(ctx)
	case "netty":
		k.Factory, err = apacheFactory(ctx)
		k.lines = []string{nettyLine}
	case "echo": // shows what the generator and the network cost
		k.Factory, err = newEchoFactory()
	default:
		err = fmt.Errorf("unknown server %q, expected zebu, apache, netty or echo", name)
	}
	return k, err
}

func serverKinds(ctx context.Context, names []string, zebuBinary string) ([]*serverKind, error) {
	var all []*serverKind
	for _, name := range names {
		k, err := newKind(ctx, name, zebuBinary)
		if err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}

// etcdKind returns etcd 3.7.
func etcdKind(ctx context.Context) (*serverKind, error) {
	program, err := peers.Etcd37(ctx)
	return &serverKind{name: "etcd", program: program}, err
}

// zebuAsEtcd returns zebu under the name etcd, so that it takes etcd's flags. It also sets r.zebu,
// if it has to build the binary.
func (r *runner) zebuAsEtcd(ctx context.Context) (*serverKind, error) {
	zebu, err := zebuFactory(ctx, r.zebu)
	if err != nil {
		return nil, err
	}
	r.zebu = zebu.Binary
	program, err := zebu.LinkAsEtcd(r.tempDir)
	return &serverKind{name: "zebu", program: program}, err
}

func zebuFactory(ctx context.Context, binary string) (*peers.Zebu, error) {
	if binary == "" {
		return peers.BuildZebu(ctx, false)
	}
	binary, err := filepath.Abs(binary)
	return &peers.Zebu{Binary: binary}, err
}

// apacheFactory returns Apache ZooKeeper with a heap that is enough for all loads. It logs only
// warnings.
func apacheFactory(ctx context.Context) (peers.Factory, error) {
	java, err := peers.Apache39(ctx)
	if err != nil {
		return nil, err
	}
	java.Options = []string{"-Xms512m", "-Xmx2g", "-Dzebu.peers.level=WARN"}
	return java, nil
}

// echoFactory runs the echo server of this program.
type echoFactory struct{ self string }

func newEchoFactory() (peers.Factory, error) {
	self, err := os.Executable()
	return echoFactory{self}, err
}

func (e echoFactory) Name() string { return "echo" }

func (e echoFactory) Command(cfg string, _ []string) *exec.Cmd {
	return exec.Command(e.self, "echo", cfg)
}

// server is a running standalone server of an instance, which may start several.
type server struct {
	*peers.Server
	*instance
	startTime time.Duration // time from the start of the process to the first answer
}

// startServer starts a server and waits until it serves. dir may contain data from an earlier
// start. The lines are added to the configuration. The caller ends the server.
func (in *instance) startServer(ctx context.Context, dir string, lines ...string) (*server, error) {
	k := in.kinds[0]
	cfg := peers.Config{Dir: dir, Extra: slices.Concat(settings, k.lines, lines)}
	begin := time.Now()
	s, err := peers.Start(ctx, k.Factory, cfg)
	if err != nil {
		return nil, err
	}
	return &server{Server: s, instance: in, startTime: time.Since(begin)}, nil
}

// reportedVersion returns the release that the server reports, or "" if it reports none.
func reportedVersion(addr string) string {
	text, err := peers.FourLetterWord(addr, "srvr")
	rest, ok := strings.CutPrefix(text, "Zookeeper version: ")
	if err != nil || !ok {
		return ""
	}
	version, _, _ := strings.Cut(rest, "-")
	return version
}

// number returns the number after label in the server's answer to a four-letter word. label must be
// at the beginning of a line.
func (s *server) number(word, label string) (float64, error) {
	text, err := peers.FourLetterWord(s.Addr, word)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", word, err)
	}
	for line := range strings.Lines(text) {
		if value, ok := strings.CutPrefix(line, label); ok {
			if n, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err == nil {
				return n, nil
			}
		}
	}
	return 0, fmt.Errorf("%s: no number after %q in %.200q", word, label, text)
}

// requireCount returns an error if that number is less than want. It checks that the measured
// objects exist.
func (s *server) requireCount(word, label string, want int) error {
	n, err := s.number(word, label)
	if err == nil && n < float64(want) {
		err = fmt.Errorf("%s: %s%.0f, expected at least %d", word, label, n, want)
	}
	return err
}

// measure runs a load and adds the CPU time of the servers and of this process to the result.
func measure(pids []int, load func() (*Result, error)) (*Result, error) {
	before, err := totalCPU(pids)
	if err != nil {
		return nil, err
	}
	own, err := cpuTime(os.Getpid())
	if err != nil {
		return nil, err
	}
	res, err := load()
	if err != nil {
		return nil, err
	}
	after, err := totalCPU(pids)
	if err != nil {
		return nil, err
	}
	ownAfter, err := cpuTime(os.Getpid())
	res.ServerCPU, res.ClientCPU = after-before, ownAfter-own
	return res, err
}

func totalCPU(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		t, err := cpuTime(pid)
		if err != nil {
			return 0, err
		}
		sum += t
	}
	return sum, nil
}

// saveProfile saves a CPU profile of a server in a file. It covers the time d.
func saveProfile(ctx context.Context, admin string, d time.Duration, file string) error {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", admin, max(1, int(d.Seconds())))
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	auth := cmp.Or(os.Getenv("ZEBU_AUTH"), asSuper)
	req.Header.Set("Authorization", strings.Replace(auth, ":", " ", 1))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.200q", resp.Status, body)
	}
	if err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	return os.WriteFile(file, body, 0o644)
}
