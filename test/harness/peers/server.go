package peers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"zebu/test/harness/freeport"
)

// Config is the configuration of one server. Only Dir is required.
type Config struct {
	Dir        string   // holds zoo.cfg, server.log and, unless Extra sets dataDir, data
	Extra      []string // lines for zoo.cfg; they replace default lines with the same key
	Properties []string // Java system properties, such as "zookeeper.extendedTypesEnabled=true"
	Host       string   // the address for clients; "" for 127.0.0.1
	Port       int      // the port for clients; 0 for any free port
	KeepFile   bool     // keep the existing zoo.cfg; Port must be its client port
}

// NoDataDir in [Config.Extra] leaves out dataDir, which "zebu etcd" takes from its flags.
const NoDataDir = "dataDir"

func (c Config) host() string { return cmp.Or(c.Host, "127.0.0.1") }

// startTimeout limits the time until a server serves. A Java server on a busy machine may need ten
// seconds.
const startTimeout = 60 * time.Second

// stopTimeout limits the time that a server has to stop after SIGTERM.
const stopTimeout = 30 * time.Second

// Server is a running server process.
type Server struct {
	Factory Factory
	Config  Config
	// Addr is the client address, host and port.
	Addr string

	cmd  *exec.Cmd
	log  *os.File
	done chan struct{} // closed when the process has ended
	err  error         // result of Wait; set before done is closed
}

// Start starts a server and waits until it serves. If another program takes the port before the
// server opens it, Start tries again with another port.
func Start(ctx context.Context, m Factory, c Config) (*Server, error) {
	var err error
	for range 3 {
		var s *Server
		if s, err = start(ctx, m, c); err == nil {
			return s, nil
		}
		if !strings.Contains(strings.ToLower(err.Error()), "address already in use") {
			break
		}
	}
	return nil, fmt.Errorf("start %s: %w", m.Name(), err)
}

func start(ctx context.Context, m Factory, c Config) (*Server, error) {
	s, err := Launch(m, c)
	if err != nil {
		return nil, err
	}
	if err := s.AwaitServing(ctx); err != nil {
		s.Kill()
		return nil, fmt.Errorf("%w; its log ends:\n%s", err, s.LogTail(40))
	}
	return s, nil
}

// Launch starts a server and does not wait until it serves. It is for ensembles, where a server
// cannot serve before others run.
func Launch(m Factory, c Config) (*Server, error) {
	port := c.Port
	if port == 0 {
		var err error
		if port, err = freeport.Next(); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(c.Dir, 0o755); err != nil {
		return nil, err
	}
	cfg := filepath.Join(c.Dir, "zoo.cfg")
	if !c.KeepFile {
		if err := os.WriteFile(cfg, []byte(configText(c, port)), 0o644); err != nil {
			return nil, err
		}
	}
	logFile := filepath.Join(c.Dir, "server.log")
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	s := &Server{
		Factory: m,
		Config:  c,
		Addr:    net.JoinHostPort(c.host(), fmt.Sprint(port)),
		log:     log,
		done:    make(chan struct{}),
	}
	s.cmd = m.Command(cfg, c.Properties)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	s.cmd.Dir = c.Dir
	KillWithParent(s.cmd)
	if err := s.cmd.Start(); err != nil {
		log.Close()
		return nil, err
	}
	go func() {
		s.err = s.cmd.Wait()
		log.Close()
		close(s.done)
	}()
	return s, nil
}

func configText(c Config, port int) string {
	lines := []string{
		"tickTime=500",
		"dataDir=" + filepath.Join(c.Dir, "data"),
		"clientPortAddress=" + c.host(),
		fmt.Sprintf("clientPort=%d", port),
		"maxClientCnxns=0",
		"4lw.commands.whitelist=*",
		"admin.enableServer=false",
	}
	for _, e := range c.Extra {
		key, _, _ := strings.Cut(e, "=")
		for i, l := range lines {
			if strings.HasPrefix(l, key+"=") {
				lines = append(lines[:i], lines[i+1:]...)
				break
			}
		}
		if e != NoDataDir {
			lines = append(lines, e)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

// AwaitServing waits until the server's answer to the four-letter word srvr contains a mode.
func (s *Server) AwaitServing(ctx context.Context) error {
	deadline := time.NewTimer(startTimeout)
	defer deadline.Stop()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for {
		if strings.Contains(Srvr(s.Addr), "Mode: ") {
			return nil
		}
		select {
		case <-s.done:
			return fmt.Errorf("exited before serving: %v", s.err)
		case <-deadline.C:
			return fmt.Errorf("not serving after %v", startTimeout)
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		}
	}
}

// FourLetterWord sends a four-letter word and returns the answer.
func FourLetterWord(addr, word string) (string, error) {
	return fourLetterWord(addr, word, 10*time.Second)
}

// Srvr returns the answer to srvr, or "". It waits only a second, because a Java server that is
// starting may never answer a connection.
func Srvr(addr string) string {
	text, err := fourLetterWord(addr, "srvr", time.Second)
	if err != nil {
		return ""
	}
	return text
}

func fourLetterWord(addr, word string, limit time.Duration) (string, error) {
	c, err := net.DialTimeout("tcp", addr, 5*time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(limit)); err != nil {
		return "", err
	}
	if _, err := c.Write([]byte(word)); err != nil {
		return "", err
	}
	text, err := io.ReadAll(c)
	return string(text), err
}

// PID returns the process id of the server.
func (s *Server) PID() int { return s.cmd.Process.Pid }

// Signal sends a signal to the process and does not wait for its effect.
func (s *Server) Signal(sig os.Signal) error { return s.cmd.Process.Signal(sig) }

// Done returns a channel that is closed when the process has ended.
func (s *Server) Done() <-chan struct{} { return s.done }

// Stop stops the server with SIGTERM and waits until it has ended.
func (s *Server) Stop() error {
	select {
	case <-s.done:
		return fmt.Errorf("%s had ended by itself: %v", s.Factory.Name(), s.err)
	default:
	}
	err := s.cmd.Process.Signal(syscall.SIGTERM)
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop %s: %w", s.Factory.Name(), err)
	}
	select {
	case <-s.done:
		return nil
	case <-time.After(stopTimeout):
		s.Kill()
		return fmt.Errorf("%s did not stop within %v of SIGTERM", s.Factory.Name(), stopTimeout)
	}
}

// Kill stops the server with SIGKILL and waits until it has ended. It may have ended before.
func (s *Server) Kill() {
	_ = s.cmd.Process.Kill() // fails only if the process has ended
	<-s.done
}

// Log returns everything that the server has printed, including earlier starts in the same folder.
func (s *Server) Log() string {
	b, err := os.ReadFile(filepath.Join(s.Config.Dir, "server.log"))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// LogTail returns the last n lines of [Server.Log].
func (s *Server) LogTail(n int) string {
	lines := bytes.Split(bytes.TrimRight([]byte(s.Log()), "\n"), []byte("\n"))
	return string(bytes.Join(lines[max(0, len(lines)-n):], []byte("\n")))
}
