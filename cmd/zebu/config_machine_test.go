package main

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/exit"
	"zebu/test/harness/freeport"
)

// serverDir is a directory for a server, which also contains its zoo.cfg.
type serverDir struct {
	*testing.T
	dir string
}

func (d serverDir) write(name, text string) {
	d.Helper()
	path := filepath.Join(d.dir, name)
	require.NoError(d, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(d, os.WriteFile(path, []byte(text), 0o600))
}

// tree returns all files below the directory with their sizes, times and modes.
func (d serverDir) tree() map[string]string {
	d.Helper()
	files := map[string]string{}
	err := filepath.Walk(d.dir, func(path string, info os.FileInfo, err error) error {
		if err == nil {
			files[path] = fmt.Sprint(info.Size(), info.ModTime(), info.Mode())
		}
		return err
	})
	require.NoError(d, err)
	return files
}

func (d serverDir) port() int {
	d.Helper()
	port, err := freeport.Next()
	require.NoError(d, err)
	return port
}

// TestCheckBeforeStart checks that 'zebu config check' finds what would prevent a start, and that
// it changes no file. Then it tries to start the server.
func TestCheckBeforeStart(t *testing.T) {
	const member = "initLimit=5\nsyncLimit=5\nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.2:1:2\n"
	for _, tt := range []struct {
		name  string
		files map[string]string
		cfg   string // DIR stands for the directory, PORT for a free port
		flag  string
		want  string
		code  int // exit code of the start
	}{
		{
			name:  "JAAS file",
			files: map[string]string{"jaas.conf": "Server { a.B mandatory; };"},
			flag:  "-Djava.security.auth.login.config=DIR/jaas.conf",
			want:  `jaas.conf:1: "mandatory" is not a valid flag`,
			code:  exit.Invalid,
		},
		{name: "no JAAS file", flag: "-Djava.security.auth.login.config=DIR/jaas.conf", want: "cannot be read: no such file", code: exit.Invalid},
		{name: "certificate", cfg: "etcd.clientPort=PORT\netcd.certFile=/missing/c\netcd.keyFile=/missing/k\n", want: "etcd.certFile=/missing/c: expected a PEM file", code: exit.Invalid},
		{name: "tokens", cfg: "etcd.clientPort=PORT\netcd.authToken=paper\n", want: "etcd.authToken=paper: ", code: exit.Invalid},
		{name: "no myid", cfg: member + "tickTime=x\n", want: "myid: missing", code: exit.Invalid},
		{name: "dynamic file", files: map[string]string{"data/myid": "1", "dynamic": "server.1=a:b:c\n"}, cfg: "dynamicConfigFile=DIR/dynamic\n", want: "dynamic:1: server.1=a:b:c: quorum port", code: exit.Invalid},
		{name: "one port twice", cfg: "etcd.clientPort=CLIENT\n", want: "is also used by clientPort", code: exit.Invalid},
		{name: "file for a directory", files: map[string]string{"data": ""}, want: "cannot be used: stat DIR/data/version-2: not a directory", code: exit.DataDir},
		{name: "no directory", cfg: "datadir.autocreate=false\n", want: "DIR/data/version-2 does not exist, and datadir.autocreate is false", code: exit.DataDir},
		{name: "log directory", cfg: "dataLogDir=DIR/zoo.cfg\n", want: "cannot be used: stat DIR/zoo.cfg/version-2: not a directory", code: exit.DataDir},
		{name: "logs without a snapshot", files: map[string]string{"data/version-2/log.1": "ZKLG\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00"}, want: "contains transaction logs", code: exit.DataDir},
		{name: "epochs", files: map[string]string{"data/myid": "1", "data/version-2/acceptedEpoch": "1", "data/version-2/currentEpoch": "2"}, cfg: member, want: "acceptedEpoch is 1, but must be at least currentEpoch, 2", code: exit.DataDir},
		{name: "no acceptedEpoch", files: map[string]string{"data/myid": "1", "data/version-2/currentEpoch": "5"}, cfg: member, want: "acceptedEpoch is 0, but must be at least currentEpoch, 5", code: exit.DataDir},
		{name: "etcd keys lost", files: map[string]string{"data/version-2/etcdBegun": ""}, cfg: "etcd.clientPort=PORT\n", want: "the etcd key space is incomplete: open DIR/data/version-2/etcd/CURRENT: no such file", code: exit.DataDir},
		{
			name:  "etcd keys damaged",
			files: map[string]string{"data/version-2/etcdBegun": "", "data/version-2/etcd/CURRENT": "0 0\n", "data/version-2/etcd/0/MANIFEST": "x"},
			cfg:   "etcd.clientPort=PORT\n",
			want:  "the etcd key space is incomplete: ",
			code:  exit.DataDir,
		},
		{name: "address", cfg: "clientPortAddress=192.0.2.1\n", want: "clientPort=CLIENT: 192.0.2.1:CLIENT cannot be opened: cannot assign requested address", code: exit.Port},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := serverDir{t, t.TempDir()}
			client := c.port()
			fill := strings.NewReplacer("DIR", c.dir, "PORT", fmt.Sprint(c.port()), "CLIENT", fmt.Sprint(client)).Replace
			address := "clientPortAddress=127.0.0.1\n"
			if strings.Contains(tt.cfg, address[:17]) {
				address = ""
			}
			c.write("zoo.cfg", fmt.Sprintf("dataDir=%s/data\nclientPort=%d\nadmin.enableServer=false\n%s", c.dir, client, address)+fill(tt.cfg))
			for name, text := range tt.files {
				c.write(name, fill(text))
			}
			args := []string{filepath.Join(c.dir, "zoo.cfg")}
			if tt.flag != "" {
				args = append(args, fill(tt.flag))
			}
			before := c.tree()
			out, code := run(t, append([]string{"config", "check"}, args...)...)
			if code != exit.Invalid || !strings.Contains(out, fill(tt.want)) {
				t.Errorf("check: exit code %d, want %s:\n%s", code, fill(tt.want), out)
			}
			if after := c.tree(); !maps.Equal(before, after) {
				t.Errorf("the check has changed files: %v became %v", before, after)
			}
			out, code = run(t, append([]string{"server"}, args...)...)
			if code != tt.code {
				t.Errorf("server: exit code %d, want %d:\n%s", code, tt.code, out)
			}
		})
	}
}

// TestCheckWithRunningServer checks that a port in use is not an error, because the running server
// may be the one whose configuration is to change.
func TestCheckWithRunningServer(t *testing.T) {
	c := serverDir{t, t.TempDir()}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	c.write("zoo.cfg", fmt.Sprintf("dataDir=%s/data\nclientPort=%d\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n", c.dir, ln.Addr().(*net.TCPAddr).Port))
	out, code := run(t, "config", "check", filepath.Join(c.dir, "zoo.cfg"))
	assert.Zero(t, code, out)
	assert.Contains(t, out, "clientPort: the port is in use")
	assert.Contains(t, out, "which can start when its ports are free.")
}

// TestCheckHTTPPorts checks that HTTP ports that cannot be opened are not errors, because a server
// runs without them.
func TestCheckHTTPPorts(t *testing.T) {
	c := serverDir{t, t.TempDir()}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	c.write("zoo.cfg", fmt.Sprintf(`dataDir=%s/data
clientPort=%d
clientPortAddress=127.0.0.1
admin.serverAddress=127.0.0.1
admin.serverPort=%d
metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
metricsProvider.httpHost=192.0.2.1
metricsProvider.httpPort=%d
`, c.dir, c.port(), ln.Addr().(*net.TCPAddr).Port, c.port()))
	out, code := run(t, "config", "check", filepath.Join(c.dir, "zoo.cfg"))
	for _, want := range []string{"Valid: a standalone server.", "admin.serverPort: the port is in use; the server would run without it", "cannot assign requested address; the server would run without it"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("exit code %d, want %q:\n%s", code, want, out)
		}
	}
}

// TestCheckReportsCauseOnce checks that there is no warning about a key that is already reported as
// an error.
func TestCheckReportsCauseOnce(t *testing.T) {
	c := serverDir{t, t.TempDir()}
	c.write("data/myid", "1")
	c.write("zoo.cfg", "dataDir="+c.dir+"/data\nclientPort=1\ninitLimit=5\nsyncLimit=5\nsslQuorum=true\nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.2:1:2\n")
	out, code := run(t, "config", "check", filepath.Join(c.dir, "zoo.cfg"))
	n := strings.Count(out, "sslQuorum")
	assert.Equal(t, exit.Invalid, code, out)
	assert.Equal(t, 1, n)
}
