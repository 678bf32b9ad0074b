package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zebu/conf"
	"zebu/internal/dev/freeport"
	"zebu/internal/dev/wait"
	"zebu/proto"
	"zebu/server/internal/zktest"
)

// startOnlyMember starts an ensemble of one server.
func startOnlyMember(t *testing.T, id int) *Server {
	t.Helper()
	port, err := freeport.NextRange(3)
	dir := t.TempDir()
	text := fmt.Appendf(nil, "dataDir=%s\ninitLimit=10\nsyncLimit=5\nstandaloneEnabled=false\n"+
		"server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", dir, id, port, port+1, port+2)
	file := filepath.Join(dir, "zoo.cfg")
	if err := errors.Join(err, os.WriteFile(file, text, 0o600),
		os.WriteFile(filepath.Join(dir, "myid"), fmt.Append(nil, id), 0o600)); err != nil {
		t.Fatal(err)
	}
	cfg, err := conf.Load(conf.Options{File: file})
	if err != nil {
		t.Fatal(err)
	}
	s, _ := startServer(t, cfg)
	wait.Until(t, "a leader", func() bool { _, leader := s.Term(); return leader == proto.ServerID(id) })
	return s
}

func TestMemberWithLargeID(t *testing.T) {
	newClient(t, startOnlyMember(t, 300)).Must(1, proto.OpCreate, zktest.Create("/e", proto.Ephemeral))
}

func TestMemberRejectsRestore(t *testing.T) {
	_, err := startOnlyMember(t, 1).RestoreSnapshot(strings.NewReader(""))
	if err == nil || !strings.Contains(err.Error(), "standalone") {
		t.Errorf("got %v", err)
	}
}
