package peerport

import (
	"crypto/sha1" //nolint:gosec // it protects nothing
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
)

// An HTTP proxy between members opens a tunnel only for an upgrade, and some allow no other than
// WebSocket's (RFC 6455). So the handshake has those headers, but no WebSocket frames follow.
// Neither side requires the headers.

const (
	upgradeHeaders = "Connection: Upgrade\r\nUpgrade: websocket\r\n"
	upgradeRequest = upgradeHeaders +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: emVidSBwZWVyIHN0cmVhbQ==\r\n"
	webSocketGUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
)

// switchProtocols responds to r with status 101. An error shows at the next use of the connection.
func switchProtocols(c net.Conn, r *http.Request) {
	sum := sha1.Sum([]byte(r.Header.Get("Sec-WebSocket-Key") + webSocketGUID)) //nolint:gosec
	fmt.Fprintf(c, "HTTP/1.1 101 Switching Protocols\r\n%sSec-WebSocket-Accept: %s\r\n\r\n",
		upgradeHeaders, base64.StdEncoding.EncodeToString(sum[:]))
}
