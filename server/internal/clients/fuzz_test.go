package clients_test

import (
	"bytes"
	"io"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/server"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// FuzzConnection sends arbitrary bytes after a handshake. For each n in lens, it sends the next n
// bytes as a frame, and then the rest without a length. The server must not crash, and the
// connection must end.
func FuzzConnection(f *testing.F) {
	f.Add([]byte{}, []byte{})
	f.Add([]byte{}, []byte{0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{}, []byte{0, 0, 0, 0, 0, 0, 0, 3, 1, 2, 3})
	for _, op := range slices.Sorted(maps.Keys(everyOp)) {
		frame := zktest.Request(1, op, everyOp[op])
		f.Add([]byte{byte(len(frame))}, frame)
		write := zktest.Request(1, proto.OpCreate, zktest.Create("/x", 0))
		f.Add([]byte{byte(len(write)), byte(len(frame)), byte(len(frame))}, slices.Concat(write, frame, frame))
	}
	for _, body := range [][]byte{
		zktest.Request(proto.XidAuth, proto.OpAuth, &proto.AuthPacket{Scheme: "digest", Auth: []byte("u:p")}),
		zktest.Request(1, proto.OpSASL, &proto.TokenRecord{Token: []byte("username=\"bob\"")}),
		fullMulti("/x", 2), zktest.Request(1, proto.OpCloseSession, nil),
	} {
		f.Add([]byte{byte(len(body))}, body)
	}
	c := conf.Default()
	c.DataDir = f.TempDir()
	c.DataLogDir = c.DataDir
	c.Client.Addr = conf.Address("127.0.0.1", 0)
	c.Limits.MaxClientCnxns, c.Log.ForceSync, c.Audit = 0, false, true
	c.Tree.ExtendedTypes = true
	s, _ := startWith(f, server.Options{Config: c})
	var empty bytes.Buffer
	_, err := s.WriteSnapshot(&empty)
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, lens, in []byte) {
		if len(in) > 1<<16 {
			return
		}
		sendInput(t, s, lens, in)
		select {
		case <-s.Stopped():
			t.Fatal("the server has ended")
		default:
		}
		if s.Server().NodeCount > 1000 {
			_, err := s.RestoreSnapshot(bytes.NewReader(empty.Bytes()))
			require.NoError(t, err)
		}
	})
}

// sendInput sends the input over a new connection and waits until the server has closed it.
func sendInput(t *testing.T, s *testServer, lens, in []byte) {
	t.Helper()
	stream := (&proto.ConnectRequest{Timeout: 10_000}).Append(nil)
	stream = append(proto.AppendInt32(nil, int32(len(stream))), stream...)
	for _, n := range lens {
		k := min(int(n), len(in))
		stream = append(proto.AppendInt32(stream, int32(k)), in[:k]...)
		in = in[k:]
	}
	stream = append(stream, in...)

	ours, err := s.DialLocal(netip.AddrPort{}, []proto.ID{{Scheme: "ip", ID: "127.0.0.1"}})
	require.NoError(t, err)
	require.NoError(t, ours.SetDeadline(time.Now().Add(zktest.Timeout)))
	drained := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, ours)
		drained <- err
	}()
	// An error is allowed: it means that the server has closed the connection.
	if _, err := ours.Write(stream); zktest.IsTimeout(err) {
		t.Fatalf("the server has stopped reading: %v", err)
	}
	ours.Close()
	<-drained
	wait.Until(t, "the connection is removed", func() bool { return s.Server().Connections == 0 })
	wait.Until(t, "nothing is in flight", func() bool { return s.Server().Outstanding == 0 })
}
