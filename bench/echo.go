package main

import (
	"encoding/binary"
	"errors"
	"net"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"zebu/proto"
)

// echoServer answers every request at once with a fixed reply. It stores nothing. Its results show
// how much time the generator and the network need at least. Tests use it instead of a real server.
type echoServer struct {
	listener net.Listener
	data     []byte
}

func newEchoServer(addr string, dataSize int) (*echoServer, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &echoServer{listener: l, data: make([]byte, dataSize)}, nil
}

// serve accepts connections until the listener is closed.
func (s *echoServer) serve() error {
	for {
		nc, err := s.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		go func() {
			defer nc.Close()
			s.serveConn(nc)
		}()
	}
}

// serveConn serves a connection until it is closed. It answers all complete requests from one read
// with one write.
func (s *echoServer) serveConn(nc net.Conn) {
	in, out := make([]byte, loadBuffer), make([]byte, 0, loadBuffer)
	held, zxid, greeted := 0, int64(0), false
	for {
		n, err := nc.Read(in[held:])
		if err != nil {
			return
		}
		rest := in[:held+n]
		if !greeted && string(rest) == "srvr" {
			// The client notices a failed write.
			const answer = "Zookeeper version: none-echo\nMode: standalone\nNode count: 0\n"
			_, _ = nc.Write([]byte(answer))
			return
		}
		for len(rest) >= 4 {
			size := int(binary.BigEndian.Uint32(rest))
			if size < 8 || size > len(in)-4 {
				return
			}
			if len(rest) < 4+size {
				break
			}
			if greeted {
				zxid++
				out = s.answer(out, rest[4:4+size], zxid)
			} else {
				out = s.acceptSession(out)
				greeted = true
			}
			rest = rest[4+size:]
		}
		held = copy(in, rest)
		if _, err := nc.Write(out); err != nil {
			return
		}
		out = out[:0]
	}
}

func (s *echoServer) acceptSession(out []byte) []byte {
	resp := proto.ConnectResponse{
		Timeout:     30000,
		SessionID:   1,
		Passwd:      make([]byte, 16),
		HasReadOnly: true,
	}
	mark := len(out)
	out = resp.Append(proto.AppendInt32(out, 0))
	proto.PutInt32(out[mark:], int32(len(out)-mark-4))
	return out
}

// answer appends a reply of the same size as a real one. It contains zeros.
func (s *echoServer) answer(out, req []byte, zxid int64) []byte {
	mark := len(out)
	out = proto.AppendInt32(out, 0)
	out = append(out, req[:4]...)
	out = proto.AppendInt64(out, zxid)
	out = proto.AppendInt32(out, int32(proto.OK))
	var stat proto.Stat
	switch proto.OpCode(int32(binary.BigEndian.Uint32(req[4:]))) {
	case proto.OpGetData:
		out = stat.Append(proto.AppendBuf(out, s.data))
	case proto.OpSetData, proto.OpExists:
		out = stat.Append(out)
	case proto.OpCreate:
		d := proto.NewDecoder(req[8:])
		out = proto.AppendStr(out, d.Str())
	case proto.OpGetChildren:
		out = proto.AppendInt32(out, 0)
	}
	proto.PutInt32(out[mark:], int32(len(out)-mark-4))
	return out
}

func echoCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "echo CONFIG",
		Short:  "Answer every request at once, as the baseline of compare",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := os.ReadFile(args[0])
			if err != nil {
				return err
			}
			addr := net.JoinHostPort("127.0.0.1", configValue(string(text), "clientPort"))
			s, err := newEchoServer(addr, dataSize)
			if err != nil {
				return err
			}
			return s.serve()
		},
	}
}

// configValue returns the value of a key in the text of a zoo.cfg.
func configValue(text, key string) string {
	for line := range strings.Lines(text) {
		if k, v, _ := strings.Cut(line, "="); k == key {
			return strings.TrimSpace(v)
		}
	}
	return ""
}
