package sasl

import (
	"crypto/subtle"
	"strings"
	"unicode/utf8"
)

type step int

const (
	stepStart step = iota
	stepResponse
	stepRspauth
	stepDone
	stepFailed
)

// Server is the server's side of one handshake.
type Server struct {
	names    Names
	nonce    string
	password func(user string) (string, bool)
	step     step
	user     string
	authzid  string
}

// NewServer returns the server's side of a handshake. The nonce must be random and consist of
// printable characters without quotes. password returns the password of a user, and whether the
// user exists.
func NewServer(names Names, nonce string, password func(user string) (string, bool)) *Server {
	return &Server{names: names, nonce: nonce, password: password}
}

// Step processes a token from the client and returns the server's next token. The first call
// returns the challenge. The second checks the client's response and returns the proof that the
// server knows the password; then [Server.Done] is true. Like ZooKeeper, Step ignores the content
// of the first token, which should be empty. ErrDenied and ErrProtocol end the handshake.
func (s *Server) Step(token []byte) ([]byte, error) {
	switch s.step {
	case stepStart:
		s.step = stepResponse
		challenge := "realm=" + quote(s.names.Realm) + ",nonce=" + quote(s.nonce) +
			",charset=utf-8,algorithm=md5-sess"
		return []byte(challenge), nil
	case stepResponse:
		reply, err := s.verify(token)
		if err != nil {
			return nil, s.fail(err)
		}
		s.step = stepDone
		return reply, nil
	}
	return nil, s.fail(protocolError("the handshake has already finished"))
}

// Done reports whether the client has authenticated.
func (s *Server) Done() bool { return s.step == stepDone }

// User returns the authentication id of the client, or "" unless Done.
func (s *Server) User() string { return s.user }

// AuthorizationID returns the user that the client requests to act as, or "" unless Done. If the
// client names none, it is the same as User. ZooKeeper ignores it on the client port. Between
// servers, it must be the same as User.
func (s *Server) AuthorizationID() string { return s.authzid }

func (s *Server) fail(err error) error {
	s.step, s.user, s.authzid = stepFailed, "", ""
	return err
}

// verify checks the client's response and returns the final token.
func (s *Server) verify(token []byte) ([]byte, error) {
	f, err := parse(token)
	if err != nil {
		return nil, err
	}
	if err := s.checkFields(f); err != nil {
		return nil, err
	}
	authzid, hasAuthzid := f["authzid"]
	x := exchange{
		user:       f["username"],
		realm:      f["realm"],
		authzid:    authzid,
		hasAuthzid: hasAuthzid,
		nonce:      s.nonce,
		cnonce:     f["cnonce"],
		uri:        f["digest-uri"],
	}
	if f["charset"] == "" {
		x.user = fromLatin(x.user)
	} else if !utf8.ValidString(x.user) {
		return nil, protocolError("username is not UTF-8")
	}
	password, known := s.password(x.user)
	x.password = password
	// Do the same work for an unknown user as for a known one, so that the time does not reveal
	// which users exist.
	want := x.response(clientPrefix)
	match := subtle.ConstantTimeCompare([]byte(want), []byte(f["response"])) == 1
	if !known || !match {
		return nil, ErrDenied
	}
	s.user, s.authzid = x.user, x.user
	if authzid != "" {
		s.authzid = authzid
	}
	return []byte("rspauth=" + x.response("")), nil
}

// checkFields checks all fields of the response except the user and the hash.
func (s *Server) checkFields(f map[string]string) error {
	for _, name := range []string{"username", "nonce", "cnonce", "nc", "digest-uri", "response"} {
		if f[name] == "" {
			return protocolError("%s is missing", name)
		}
	}
	charset, hasCharset := f["charset"]
	qop, hasQop := f["qop"]
	switch {
	case f["nonce"] != s.nonce:
		return protocolError("wrong nonce")
	case f["nc"] != nonceCount:
		return protocolError("wrong nc %.20q", f["nc"])
	case f["realm"] != s.names.Realm:
		return protocolError("wrong realm %.50q", f["realm"])
	case !strings.EqualFold(f["digest-uri"], s.names.uri()):
		return protocolError("digest-uri %.50q, want %q", f["digest-uri"], s.names.uri())
	case hasCharset && !strings.EqualFold(charset, "utf-8"):
		return protocolError("charset %.20q", charset)
	case hasQop && qop != "auth":
		return protocolError("qop %.20q", qop)
	}
	return nil
}
