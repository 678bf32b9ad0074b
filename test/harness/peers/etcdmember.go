package peers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"zebu/test/harness/freeport"
)

// Process is a program that writes its output to a file.
type Process struct {
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
}

// StartProcess starts a program. It replaces the file log.
func StartProcess(log, program string, args ...string) (*Process, error) {
	return startCommand(log, exec.Command(program, args...))
}

func startCommand(log string, cmd *exec.Cmd) (*Process, error) {
	out, err := os.Create(log)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	p := &Process{cmd: cmd, log: log, ended: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	KillWithParent(p.cmd)
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.ended)
		_ = p.cmd.Wait()
	}()
	return p, nil
}

// PID returns the id of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal to the process and does not wait for its effect.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Log returns the output so far.
func (p *Process) Log() string {
	text, _ := os.ReadFile(p.log)
	return string(text)
}

// AwaitLog waits for up to two minutes until the output contains a text.
func (p *Process) AwaitLog(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for over := false; !strings.Contains(p.Log(), text); {
		if over {
			return fmt.Errorf("%s has not printed %q:\n%s", p.cmd.Path, text, p.Log())
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-p.ended:
			over = true
		case <-ctx.Done():
			over = true
		}
	}
	return nil
}

// Wait returns the exit code. It kills a process that does not end within a minute.
func (p *Process) Wait() int {
	defer time.AfterFunc(time.Minute, func() { _ = p.cmd.Process.Kill() }).Stop()
	<-p.ended
	return p.cmd.ProcessState.ExitCode()
}

// End sends a signal and waits for the process. p may be nil.
func (p *Process) End(signal os.Signal) {
	if p != nil {
		_ = p.cmd.Process.Signal(signal) // fails if it has ended
		p.Wait()
	}
}

// LinkAsEtcd creates a link with the name etcd in dir, and returns its path.
func (z *Zebu) LinkAsEtcd(dir string) (string, error) {
	link := filepath.Join(dir, "etcd")
	return link, os.Symlink(z.Binary, link)
}

// EtcdReady is what etcd and zebu log when a member has a leader.
const EtcdReady = "ready to serve client requests"

// EtcdMember is a server that is started with etcd's flags.
type EtcdMember struct {
	*Process           // the process that was started last
	Name, DataDir      string
	ClientURL, PeerURL string
	InitialCluster     string
	// ZooCfg is a file with further settings for zebu, or "". etcd only warns about its variable.
	ZooCfg string
}

// NewEtcdCluster chooses directories and ports for n members. scheme is http or https.
func NewEtcdCluster(dir, scheme string, n int) ([]*EtcdMember, error) {
	var members []*EtcdMember
	for i := range n {
		port, err := freeport.NextRange(2)
		if err != nil {
			return nil, err
		}
		name, host := fmt.Sprint("m", i+1), scheme+"://127.0.0.1:"
		members = append(members, &EtcdMember{
			Name:      name,
			DataDir:   filepath.Join(dir, name),
			ClientURL: fmt.Sprint(host, port),
			PeerURL:   fmt.Sprint(host, port+1),
		})
	}
	for _, m := range members {
		m.InitialCluster = InitialCluster(members...)
	}
	return members, nil
}

// InitialCluster returns the value of --initial-cluster.
func InitialCluster(members ...*EtcdMember) string {
	var list []string
	for _, m := range members {
		list = append(list, m.Name+"="+m.PeerURL)
	}
	return strings.Join(list, ",")
}

// Flags returns the flags for the member's name, directory and addresses.
func (m *EtcdMember) Flags() []string {
	return []string{
		"--name=" + m.Name, "--data-dir=" + m.DataDir, "--initial-cluster=" + m.InitialCluster,
		"--listen-client-urls=" + m.ClientURL, "--advertise-client-urls=" + m.ClientURL,
		"--listen-peer-urls=" + m.PeerURL, "--initial-advertise-peer-urls=" + m.PeerURL,
	}
}

// Start starts the member. The flags are added to its own, and replace those with the same name.
func (m *EtcdMember) Start(program string, flags ...string) (err error) {
	cmd := exec.Command(program, append(m.Flags(), flags...)...)
	if m.ZooCfg != "" {
		cmd.Env = append(os.Environ(), "ETCD_ZOOKEEPER_CONFIG="+m.ZooCfg)
	}
	m.Process, err = startCommand(m.DataDir+".log", cmd)
	return err
}
