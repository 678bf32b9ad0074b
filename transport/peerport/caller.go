package peerport

import (
	"io"
	"net"
	"net/http"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/quorum"
)

// reportCaller reads the first message of an election, and sends the address in it to callers if
// there is room.
func (p *Port) reportCaller(c net.Conn, r *http.Request, callers chan<- quorum.PeerAddr) {
	switchProtocols(c, r)
	hello, err := readHello(c)
	if err != nil || len(hello.Addrs) == 0 {
		return
	}
	a := hello.Addrs[0]
	if err := p.tls.checkPeer(c, []string{a.Host}); err != nil {
		p.warn("a caller is ignored", zap.Error(err))
		return
	}
	from := quorum.PeerAddr{Host: a.Host, Quorum: shift(a.Port, -electionOffset), Election: a.Port}
	select {
	case callers <- from:
	default:
	}
}

func readHello(r io.Reader) (hello proto.ElectionHello, err error) {
	var message []byte
	for {
		size, err := proto.ElectionHelloSize(message)
		if err != nil {
			return hello, err
		}
		if size == len(message) {
			err := hello.Decode(message)
			return hello, err
		}
		rest := make([]byte, size-len(message))
		if _, err := io.ReadFull(r, rest); err != nil {
			return hello, err
		}
		message = append(message, rest...)
	}
}
