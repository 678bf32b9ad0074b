package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
)

func TestJoiningServerRestarts(t *testing.T) {
	const old = "server.1=a:1:2;3\nserver.2=b:1:2;3\n"
	const all = old + "server.3=c:1:2;3\n"
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "zoo.cfg")
	text := "dataDir=" + filepath.ToSlash(dir) +
		"\ninitLimit=5\nsyncLimit=5\nreconfigEnabled=true\n"
	check(os.WriteFile(file, []byte(text+all), 0o600),
		os.WriteFile(filepath.Join(dir, "myid"), []byte("3"), 0o600),
		os.Mkdir(VersionDir(dir), 0o700))

	var files *ConfigFiles
	start := func(wantCommitted, wantSeen proto.Zxid) {
		t.Helper()
		cfg, err := conf.Load(conf.Options{File: file})
		check(err)
		files = NewConfigFiles(cfg, zaptest.NewLogger(t))
		committed, seen, err := files.Load(&cfg.Quorum)
		check(err)
		if seen == nil {
			seen = &quorum.Config{}
		}
		if committed.Version != wantCommitted || seen.Version != wantSeen {
			t.Fatalf("got the versions %v and %v, want %v and %v",
				committed.Version, seen.Version, wantCommitted, wantSeen)
		}
	}
	activate := func(text string) {
		t.Helper()
		c, err := quorum.ParseConfig(text)
		check(err)
		check(files.Activate(c))
	}

	start(0, 0)
	activate(old + "version=1")
	start(1, 0)
	check(files.SaveSeen([]byte(all + "version=2")))
	start(1, 2)
	activate(all + "version=2")
	start(2, 0)
	activate(old + "version=3")
	if _, err := conf.Load(conf.Options{File: file}); err == nil {
		t.Error("a removed server can start, want an error about its line")
	}
}
