package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/daemon"
)

type launch struct {
	cfg   *conf.Config
	log   *zap.Logger
	level zap.AtomicLevel
	out   io.Writer
}

func (l launch) run(ctx context.Context) error {
	d, err := daemon.Open(daemon.Options{Config: l.cfg, Log: l.log, Level: &l.level, Out: l.out})
	if err != nil {
		return err
	}
	return d.Run(ctx)
}

// startWithConsole starts member i of three, with its AdminServer on port base+i.
func startWithConsole(t *testing.T, base, i int) (stop func()) {
	dir := t.TempDir()
	text := fmt.Sprintf("dataDir=%s\ninitLimit=10\nsyncLimit=5\npreAllocSize=1024\n"+
		"4lw.commands.whitelist=*\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=%d\n", dir, base+i)
	for n := range 3 {
		text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", n+1, base+3+n, base+6+n, base+9+n)
	}
	for name, content := range map[string]string{"zoo.cfg": text, "myid": fmt.Sprint(i + 1)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := conf.Load(conf.Options{File: filepath.Join(dir, "zoo.cfg")})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		l := launch{cfg: cfg, log: zap.NewNop(), level: zap.NewAtomicLevel(), out: io.Discard}
		if err := l.run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	return cancel
}
