package conf

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

func TestJoiningServerRestarts(t *testing.T) {
	const old = "server.1=a:1:2;3\n"
	const all = old + "server.2=b:4:5;6\n"
	for _, place := range []string{"zoo.cfg", "zoo.cfg.dynamic"} {
		t.Run(place, func(t *testing.T) {
			f := newFiles(t, "before.cfg")
			dir := filepath.ToSlash(f.dir)
			settings := "dataDir=" + dir + "/data\ninitLimit=5\nsyncLimit=5\nreconfigEnabled=true\n"
			if place == "zoo.cfg" {
				f.write(place, settings+all)
			} else {
				f.write(place, all)
				f.write("zoo.cfg", settings+"dynamicConfigFile="+dir+"/"+place+"\n")
			}
			activate := func(lines string, version proto.Zxid) {
				t.Helper()
				c, err := quorum.ParseConfig(lines)
				require.NoError(f, err)
				c.Version = version
				require.NoError(f, f.d.Activate(c))
			}
			for i, lines := range []string{old, old + "server.3=c:1:2:observer;3\n", all} {
				version := proto.Zxid(i + 1)
				activate(lines, version)
				f.requireMemberAt(version, strings.Count(lines, "\n"))
			}
			activate(old, 4)
			_, err := Load(Options{File: f.d.Static})
			if want := "no server line has the id 2"; err == nil ||
				!strings.Contains(err.Error(), want) {
				t.Errorf("a removed server: got the error %v, want %q", err, want)
			}
		})
	}
}

// requireMemberAt checks that the server starts with its own ports, and with a configuration of
// the given version and size.
func (f *files) requireMemberAt(version proto.Zxid, members int) {
	f.Helper()
	c := f.load()
	if got := &c.Quorum.Config; got.Version != version || len(got.Members) != members {
		f.Fatalf("got the configuration %v, want version %v with %d members", got, version, members)
	}
	if !c.Distributed() {
		f.Fatalf("version %v: got a standalone server, want a member", version)
	}
	if got := c.Client.Addr.Port; got != 6 {
		f.Fatalf("version %v: got the client port %d, want 6", version, got)
	}
}
