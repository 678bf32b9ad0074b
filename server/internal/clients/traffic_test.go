package clients_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/traffic"
	"zebu/proto"
	"zebu/test/harness/zktest"
)

// multi is the body of a transaction that checks one node and changes another.
type multi struct{ check, set string }

func (m multi) Append(b []byte) []byte {
	b = (&proto.MultiHeader{Op: proto.OpCheck}).Append(b)
	b = (&proto.PathVersion{Path: m.check, Version: -1}).Append(b)
	b = (&proto.MultiHeader{Op: proto.OpSetData}).Append(b)
	b = zktest.Set(m.set, nil).Append(b)
	return (&proto.MultiHeader{Op: -1, Done: true, Err: -1}).Append(b)
}

func TestTrafficHasPathsAndClients(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	writer, watcher := newClient(t, s), newClient(t, s)
	writer.Auth("digest", "alice:secret")
	for _, path := range []string{"/large", "/watched", "/q"} {
		writer.Must(1, proto.OpCreate, zktest.Create(path, proto.Persistent))
	}
	writer.Must(2, proto.OpCreate, zktest.Create("/q/item-", proto.PersistentSequential))
	writer.Must(3, proto.OpSetData, zktest.Set("/large", make([]byte, 20_000)))
	watcher.Must(1, proto.OpGetData, zktest.Read("/watched", true))
	// The read waits in the loop for the write before it.
	writer.Send(zktest.Request(4, proto.OpMulti, multi{"/q", "/watched"}),
		zktest.Request(5, proto.OpGetData, zktest.Read("/large", false)))
	writer.Reply()
	writer.Reply()
	watcher.Next()

	var lines []string
	for _, interval := range s.Traffic().Report(time.Now(), traffic.History).Past {
		for _, f := range interval.Flows {
			lines = append(lines, fmt.Sprintf("%s:%d %s %s %s large=%v session=%v",
				f.Address, f.Port, f.Identity, f.Op, f.Target, f.Bytes > 1000, f.Session != 0))
		}
	}
	got, alice := strings.Join(lines, "\n"), writer.Conn.LocalAddr().String()+" digest:alice "
	for _, want := range []string{
		alice + "create /q/item-* large=false session=true",
		alice + "setData /large large=true",
		alice + "multi /watched large=false",
		alice + "getData /large large=true",
		watcher.Conn.LocalAddr().String() + "  createSession ",
		watcher.Conn.LocalAddr().String() + "  getData /watched",
		watcher.Conn.LocalAddr().String() + "  event /watched",
	} {
		assert.Contains(t, got, want)
	}
}
