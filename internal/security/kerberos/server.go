package kerberos

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

type step int

const (
	stepRequest step = iota // the client's first token
	stepReplied             // the empty token after the server's proof
	stepChoice              // the client's answer to the offer
	stepDone
	stepFailed
)

// Server is the server's side of one exchange. [Service.NewServer] makes it.
type Server struct {
	service service
	names   Names
	keytab  *Keytab
	isNew   func(requestID) bool
	now     time.Time

	step     step
	request  *request
	sequence uint32 // the number in the server's wrap token
	id       string
}

// Step processes a token from the client and returns the server's answer. done means that the
// client has authenticated; then answer is nil, and the client must get a null token, not an empty
// one. An error ends the exchange. It says what to do about it, and is for the server's log only.
func (s *Server) Step(token []byte) (answer []byte, done bool, err error) {
	if answer, err = s.process(token); err != nil {
		s.step, s.id = stepFailed, ""
		return nil, false, fmt.Errorf("kerberos: %w", err)
	}
	return answer, s.step == stepDone, nil
}

// User returns the id of the client for ACLs, or "" before the exchange is done.
func (s *Server) User() string { return s.id }

// Principal returns the client's principal. It is empty before the exchange is done.
func (s *Server) Principal() Principal {
	if s.step != stepDone {
		return Principal{}
	}
	return s.request.client
}

func (s *Server) process(token []byte) ([]byte, error) {
	if len(token) > MaxToken {
		return nil, fmt.Errorf("a token has %d bytes, at most %d are allowed", len(token), MaxToken)
	}
	switch s.step {
	case stepRequest:
		return s.accept(token)
	case stepReplied:
		if len(token) > 0 {
			return nil, errors.New("expected an empty token after the server's proof")
		}
		return s.offer()
	case stepChoice:
		return nil, s.checkChoice(token)
	}
	return nil, errors.New("the exchange has already finished")
}

// accept checks the client's ticket.
func (s *Server) accept(token []byte) ([]byte, error) {
	if len(token) == 0 {
		return nil, errors.New("the first token is empty: the client uses DIGEST-MD5, not " +
			"Kerberos; its JAAS section needs a Krb5LoginModule")
	}
	var err error
	if s.request, err = parseRequest(token, s.service, s.keytab, s.now); err != nil {
		return nil, err
	}
	if !s.isNew(s.request.id) {
		return nil, fmt.Errorf("a request of %v was sent twice: it may have been recorded and "+
			"replayed", s.request.client)
	}
	s.sequence = s.request.sequence
	if !s.request.mutual {
		return s.offer()
	}
	s.sequence = randomSequence()
	s.step = stepReplied
	return s.request.reply(s.sequence)
}

// randomSequence returns a first sequence number. Old clients read larger ones as negative.
func randomSequence() uint32 {
	var b [4]byte
	_, _ = rand.Read(b[:]) // never returns an error
	return binary.BigEndian.Uint32(b[:]) & 0x3fffffff
}

// noSecurityLayer is the only security layer that this package offers and chooses (RFC 4752, 3.3).
// Three bytes follow it, the size of a buffer that is not used.
const noSecurityLayer = 1

const layerSize = 4

func (s *Server) offer() ([]byte, error) {
	s.step = stepChoice
	return wrap(s.request.key, usageServerWrap, s.sequence, []byte{noSecurityLayer, 1, 0, 0})
}

// checkChoice checks the client's answer to the offer. It consists of a security layer and the name
// that the client wants to have.
func (s *Server) checkChoice(token []byte) error {
	client := s.request.client
	text, err := unwrap(s.request.key, usageClientWrap, token)
	if err != nil {
		return fmt.Errorf("%v: %w", client, err)
	}
	if len(text) < layerSize || text[0]&noSecurityLayer == 0 {
		return fmt.Errorf("%v requests a security layer: set its quality of protection to \"auth\"",
			client)
	}
	id := s.names.ID(client)
	wanted := string(text[layerSize:])
	if wanted != "" && wanted != client.String() && wanted != id {
		return fmt.Errorf("%v must not act as %.200q", client, wanted)
	}
	s.step, s.id = stepDone, id
	return nil
}
