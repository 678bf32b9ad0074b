package tooltest

import (
	"fmt"
	"io"
	"net"
	"testing"

	"zebu/test/harness/freeport"
)

// These texts come from Apache ZooKeeper 3.9.5, except those that name zebu or etcd.
const (
	ApacheVersion = "3.9.5-293c895a8d966a3ecb92872be4a1daf87d725da2, " +
		"built on 2026-02-11 20:18 UTC"
	ZebuVersion      = "3.9.5-zebu.0.1.0-dev, built on 11/21/2026 05:38 UTC"
	ApacheNotServing = "This ZooKeeper instance is not currently serving requests\n"
	apacheConf       = "clientPort=44939\n" +
		"secureClientPort=-1\n" +
		"dataDir=/var/lib/zookeeper/version-2\n" +
		"serverId=1\n" +
		"initLimit=20\n" +
		"membership: \nserver.1=127.0.0.1:44695:52503:participant\n" +
		"version=0"
	ApacheMntr = "zk_version\t" + ApacheVersion + "\n" +
		"zk_server_state\tfollower\n" +
		"zk_peer_state\tfollowing - broadcast\n" +
		"zk_num_alive_connections\t2\n" +
		"zk_avg_latency\t5.1667\n" +
		"zk_global_sessions\t7\n" +
		"zk_local_sessions\t1\n" +
		"zk_max_latency\t16\n"
	etcdMntr = "zk_etcd_server_quota_backend_bytes\t2147483648\n" +
		"zk_etcd_mvcc_db_total_size_in_bytes\t25165824\n" +
		"zk_etcd_mvcc_db_total_size_in_use_in_bytes\t70000\n" +
		"zk_etcd_debugging_mvcc_current_revision\t1234\n" +
		"zk_etcd_debugging_mvcc_compact_revision\t-1\n" +
		"zk_etcd_debugging_mvcc_watcher_total\t5\n" +
		"zk_etcd_debugging_lease_total\t2\n"
)

// Srvr returns an answer to srvr.
func Srvr(version, mode, zxid string) string {
	text := "Zookeeper version: " + version + "\n"
	if mode == "read-only" {
		text += "READ-ONLY mode; serving only read-only clients\n"
	}
	text += "Latency min/avg/max: 1/5.1667/16\nReceived: 11\nSent: 12\n" +
		"Connections: 2\nOutstanding: 0\nZxid: " + zxid +
		"\nMode: " + mode + "\nNode count: 10\n"
	if mode == "leader" {
		text += "Proposal sizes last/min/max: 88/48/88\n"
	}
	return text
}

// Words maps four-letter words to a server's answers. For other words, the server answers that they
// are not in the whitelist.
type Words map[string]string

// Full answers all three words: srvr, mntr and conf.
func Full(srvr string) Words { return Words{"srvr": srvr, "mntr": ApacheMntr, "conf": apacheConf} }

// WithEtcd is like [Full] for a server with the etcd API.
func WithEtcd(srvr string) Words {
	return Words{"srvr": srvr, "mntr": ApacheMntr + etcdMntr, "conf": apacheConf}
}

// Limited answers only srvr, as servers do by default.
func Limited(srvr string) Words { return Words{"srvr": srvr} }

// NotServing has the answers of a server that is looking for a leader.
var NotServing = Words{"srvr": ApacheNotServing, "mntr": ApacheNotServing, "conf": ApacheNotServing}

// FakeServer starts a server that answers four-letter words on a free port. If w is nil, it accepts
// connections, but never answers.
func FakeServer(t *testing.T, w Words) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() {
		l.Close()
		<-done
	})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if w == nil {
				defer c.Close()
				continue
			}
			word := make([]byte, 4)
			if _, err := io.ReadFull(c, word); err == nil {
				text, ok := w[string(word)]
				if !ok {
					text = string(word) + " is not executed because it is not in the whitelist.\n"
				}
				_, _ = io.WriteString(c, text)
			}
			c.Close()
		}
	}()
	return l.Addr().String()
}

// UnusedAddr returns an address at which no server listens.
func UnusedAddr(t *testing.T) string {
	t.Helper()
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint("127.0.0.1:", port)
}
