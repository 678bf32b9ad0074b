package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/dev/freeport"
)

// TestTakenHTTPPorts checks that a server serves clients even if its HTTP ports are in use.
func TestTakenHTTPPorts(t *testing.T) {
	adminPort, metricsPort := takenPort(t), takenPort(t)
	base, err := freeport.NextRange(2)
	if err != nil {
		t.Fatal(err)
	}
	for name, lines := range map[string]string{
		"standalone": "",
		"member":     fmt.Sprintf("initLimit=10\nsyncLimit=5\nstandaloneEnabled=false\nserver.1=127.0.0.1:%d:%d\n", base, base+1),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			text := fmt.Sprintf("dataDir=%s\nclientPort=0\nclientPortAddress=127.0.0.1\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=%d\n"+
				"metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n"+
				"metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort=%d\n", dir, adminPort, metricsPort) + lines
			file := filepath.Join(dir, "zoo.cfg")
			for path, content := range map[string]string{file: text, filepath.Join(dir, "myid"): "1"} {
				if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			cfg, err := conf.Load(conf.Options{File: file})
			if err != nil {
				t.Fatal(err)
			}
			core, logs := observer.New(zap.WarnLevel)
			ctx, cancel := context.WithCancel(t.Context())
			output, writer := io.Pipe()
			done := make(chan error, 1)
			go func() {
				err := launch{cfg: cfg, log: zap.New(core), level: zap.NewAtomicLevel(), out: writer}.run(ctx)
				writer.Close()
				done <- err
			}()
			words := make([]byte, 1000)
			n, _ := output.Read(words)
			if !strings.Contains(string(words[:n]), "Serving ZooKeeper clients") {
				t.Fatalf("output %q, ended with %v", words[:n], <-done)
			}
			go io.Copy(io.Discard, output)
			for _, setting := range []string{"admin.serverPort", "metricsProvider.httpPort"} {
				if logs.Filter(func(e observer.LoggedEntry) bool { return strings.Contains(fmt.Sprint(e.ContextMap()), setting) }).Len() != 1 {
					t.Errorf("no warning names %s: %v", setting, logs.All())
				}
			}
			cancel()
			if err := <-done; err != nil {
				t.Errorf("ended with %v", err)
			}
		})
	}
}

// takenPort returns a port that stays in use until the test ends.
func takenPort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

func TestStopDoesNotWaitForStalledServer(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	hang := func() error { <-t.Context().Done(); return nil }
	if err := awaitStop(ctx, hang, func() bool { return true }); !errors.Is(err, errStopHangs) {
		t.Error(err)
	}
}
