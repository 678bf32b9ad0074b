package habits

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// Ansible's "serial: 1" and a loop over ssh start a host when the start of the last one returns.
var hostByHost = runbook{
	name: "install-host-by-host",
	steps: []step{
		stop(all), sh(all, wipe), inTurn(all, systemctlStart), awaitService, write("b"),
	},
	lost: "a",
}

// These rows set up new hosts, or replace the program on old ones.
var installingRunbooks = []runbook{hostByHost, {
	name: "grow-onto-tried-hosts",
	size: 1,
	steps: []step{
		tryStandalone(ids(2, 3)), stop(all), servers(ids(1, 2, 3), 1, 2, 3), launch(ids(1)),
		launch(ids(2, 3)),
	},
}, {
	name: "replace-two-by-tried-hosts",
	steps: []step{
		stop(all), sh(ids(2, 3), wipe), tryStandalone(ids(2, 3)), servers(all, 1, 2, 3),
		launch(ids(2, 3)), requireNoService, launch(ids(1)),
	},
	waits: permitted,
}, {
	name: "grow-1-to-3-with-a-crash",
	size: 1,
	steps: []step{
		stop(all), servers(ids(1, 2, 3), 1, 2, 3), launch(ids(1)), crashAtFirstAck(1, 2),
		launch(ids(1)), launch(ids(3)),
	},
}, {
	// Some manifests for the official image mount only /data.
	name:     "migrate-without-log-volume",
	settings: withLogDir,
	setup:    []step{installZooKeeper(all)},
	steps: []step{inTurn(ids(3, 2, 1), func(one who) step {
		return sequence(stop(one), sh(one, `rm -r logs; mkdir logs`), installZebu(one), start(one))
	}), write("b")},
}, {
	// Only the observer has its own line, so that it can come and go without a rolling restart.
	name: "observer-that-voters-do-not-list",
	steps: []step{
		servers(ids(4), 1, 2, 3, 4), observers(ids(4), 4), installZooKeeper(ids(4)), start(ids(4)),
		write("b"), hold(ids(1)), requireHeld(ids(4)),
	},
}}

// tryStandalone runs members as the package installs them, and connects once.
func tryStandalone(w who) step { return sequence(servers(w), launch(w), visit(w), stop(w)) }

// notifying starts a server with a socket for its notifications to systemd.
type notifying struct {
	peers.Factory
	socket string
}

func (f notifying) Command(config string, properties []string) *exec.Cmd {
	cmd := f.Factory.Command(config, properties)
	cmd.Env = append(cmd.Environ(), "NOTIFY_SOCKET="+f.socket)
	return cmd
}

// systemctlStart starts members as units of Type=notify, and waits until zebu reports ready.
func systemctlStart(w who) step {
	return sequence(onPeer(launch(w)), onZebu(each(w, func(s *site, m *member) {
		dir, err := os.MkdirTemp("", "notify") // a test's own directory is too long for a socket
		require.NoError(s.T, err)
		s.T.Cleanup(func() { os.RemoveAll(dir) })
		systemd, err := net.ListenPacket("unixgram", filepath.Join(dir, "socket"))
		require.NoError(s.T, err)
		s.T.Cleanup(func() { systemd.Close() })
		program := m.Factory
		m.Factory = notifying{program, systemd.LocalAddr().String()}
		s.launch(m)
		m.Factory = program

		require.NoError(s.T, systemd.SetDeadline(time.Now().Add(wait.Limit)))
		message := make([]byte, 100)
		_, _, err = systemd.ReadFrom(message)
		require.NoError(s.T, err, "the start of member %v does not return", m)
		require.Contains(s.T, string(message), "READY=1")
	})))
}

// crashAtFirstAck starts a follower, and kills its leader when the follower has stored the history
// and acknowledges that. The acknowledgement is lost.
func crashAtFirstAck(leader, follower int) step {
	return func(s *site) {
		port, acknowledged := peertest.FreePort(s.T), make(chan struct{})
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		require.NoError(s.T, err)
		s.T.Cleanup(func() { l.Close() })
		killed := make(chan struct{})
		defer close(killed)
		onAck := sync.OnceFunc(func() {
			close(acknowledged)
			<-killed
		})
		target := fmt.Sprint("127.0.0.1:", s.Member(leader).QuorumPort)
		go func() {
			for from, err := l.Accept(); err == nil; from, err = l.Accept() {
				go relayLink(from, target, onAck)
			}
		}()
		s.configs[s.Member(follower)].relays = map[int]int{leader: port}
		launch(ids(follower))(s)
		select {
		case <-acknowledged:
		case <-time.After(wait.Limit):
			require.Fail(s.T, "the follower acknowledges nothing")
		}
		kill(ids(leader))(s)
	}
}

// relayLink forwards a follower's quorum link, and calls onAck before each acknowledgement.
func relayLink(follower net.Conn, target string, onAck func()) {
	defer follower.Close()
	leader, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer leader.Close()
	go func() {
		_, _ = io.Copy(follower, leader)
		follower.Close()
	}()
	ack := proto.AppendInt32(nil, int32(proto.PacketAck))
	for buffer := make([]byte, 64<<10); err == nil; {
		var n int
		n, err = follower.Read(buffer)
		if bytes.HasPrefix(buffer[:n], ack) {
			onAck()
		}
		_, _ = leader.Write(buffer[:n]) // if that fails, the other direction ends too
	}
}
