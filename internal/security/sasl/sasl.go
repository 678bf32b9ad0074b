// Package sasl implements both sides of the SASL mechanism DIGEST-MD5 (RFC 2831) as state machines.
// They have no I/O and no randomness. ZooKeeper uses the mechanism on the client port
// (docs/protocol/authentication.md#sasl) and between servers
// (docs/protocol/election.md#sasl-between-servers), without protection of the data that follows
// (qop=auth). Each value is for one handshake.
package sasl

import (
	"bytes"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding/charmap"
)

// Names are the names that a server uses in a handshake. The service and the server name make up
// the digest-uri.
type Names struct {
	Realm   string
	Service string
	Server  string
}

// ClientPort and QuorumLinks are the names that ZooKeeper uses.
var (
	ClientPort  = Names{Realm: "zk-sasl-md5", Service: "zookeeper", Server: "zk-sasl-md5"}
	QuorumLinks = Names{
		Realm:   "zk-quorum-sasl-md5",
		Service: "zookeeper-quorum",
		Server:  "zk-quorum-sasl-md5",
	}
)

func (n Names) uri() string { return n.Service + "/" + n.Server }

// Errors that end a handshake. ErrDenied stands for an unknown user and for a wrong password.
var (
	ErrDenied   = errors.New("sasl: authentication failed")
	ErrProtocol = errors.New("sasl: malformed or unexpected token")
)

func protocolError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrProtocol, fmt.Sprintf(format, args...))
}

// nonceCount is the count of a first authentication. This package supports no other.
const nonceCount = "00000001"

// exchange has the values from which both sides compute their responses.
type exchange struct {
	user, password, realm, authzid string
	nonce, cnonce, uri             string
	hasAuthzid                     bool
}

// response returns the client's response. With an empty prefix, it returns the server's rspauth.
func (x *exchange) response(prefix string) string {
	login := [][]byte{hashInput(x.user), hashInput(x.realm), hashInput(x.password)}
	secret := md5.Sum(bytes.Join(login, []byte{':'}))
	a1 := append(secret[:], ":"+x.nonce+":"+x.cnonce...)
	if x.hasAuthzid {
		a1 = append(a1, ":"+x.authzid...)
	}
	return md5hex(fmt.Appendf(nil, "%s:%s:%s:%s:auth:%s", md5hex(a1), x.nonce, nonceCount, x.cnonce,
		md5hex([]byte(prefix+":"+x.uri))))
}

// hashInput returns the bytes of s that are hashed. They are ISO 8859-1 if all characters exist
// there, otherwise UTF-8 (RFC 2831, 2.1.2.1).
func hashInput(s string) []byte {
	latin, err := charmap.ISO8859_1.NewEncoder().String(s)
	if err != nil {
		return []byte(s)
	}
	return []byte(latin)
}

// fromLatin converts s from ISO 8859-1, the encoding of tokens without charset=utf-8.
func fromLatin(s string) string {
	s, _ = charmap.ISO8859_1.NewDecoder().String(s) // every byte is a character
	return s
}

func md5hex(b []byte) string {
	sum := md5.Sum(b)
	return hex.EncodeToString(sum[:])
}

// clientPrefix is the beginning of A2 in the client's response.
const clientPrefix = "AUTHENTICATE"

// parse parses a list of name=value or name="value", separated by commas. It returns names in lower
// case. If there are several realms, the first counts. Any other name must not occur twice.
func parse(token []byte) (map[string]string, error) {
	fields := make(map[string]string)
	s := string(token)
	for {
		s = strings.TrimLeft(s, ", \t\r\n")
		if s == "" {
			return fields, nil
		}
		name, rest, ok := strings.Cut(s, "=")
		if !ok {
			return nil, protocolError("expected = after %.20q", s)
		}
		name = strings.ToLower(strings.TrimSpace(name))
		var value string
		var err error
		if value, s, err = parseValue(strings.TrimLeft(rest, " \t\r\n")); err != nil {
			return nil, err
		}
		if _, twice := fields[name]; !twice {
			fields[name] = value
		} else if name != "realm" {
			return nil, protocolError("%.20q is given twice", name)
		}
	}
}

// parseValue parses the value at the beginning of s. It returns the value and the rest of s.
func parseValue(s string) (value, rest string, err error) {
	if !strings.HasPrefix(s, `"`) {
		end := strings.IndexAny(s, ", \t\r\n")
		if end < 0 {
			end = len(s)
		}
		value, rest = s[:end], s[end:]
	} else {
		var b strings.Builder
		i := 1
		for ; i < len(s) && s[i] != '"'; i++ {
			if s[i] == '\\' && i+1 < len(s) {
				i++
			}
			b.WriteByte(s[i])
		}
		if i >= len(s) {
			return "", "", protocolError("a quoted value is not terminated")
		}
		value, rest = b.String(), s[i+1:]
	}
	rest = strings.TrimLeft(rest, " \t\r\n")
	if rest != "" && rest[0] != ',' {
		return "", "", protocolError("expected a comma before %.20q", rest)
	}
	return value, rest, nil
}

// quote returns s in double quotes.
func quote(s string) string { return `"` + quoteEscaper.Replace(s) + `"` }

var quoteEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
