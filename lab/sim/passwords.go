package sim

import (
	"bytes"
	"fmt"

	"zebu/proto"
	"zebu/session"
)

// passwordKind says which passwords the servers of a run give to sessions.
type passwordKind uint8

const (
	derivedPasswords passwordKind = iota // no server creates keys
	secretPasswords
	// changingPasswords means that some startups have zebu.session.derivedPasswords, so keys are
	// removed and created again.
	changingPasswords
)

func (h *Host) keySeed() string {
	if h.w.o.passwords == derivedPasswords {
		return ""
	}
	return fmt.Sprint(h.w.seed, h.id, h.generation)
}

func (h *Host) derivesPasswords() bool {
	return h.w.o.passwords == changingPasswords && (h.generation+int(h.id))%5 == 0
}

// mayHaveLostKey reports whether servers may accept any password for the client's session.
func (c *client) mayHaveLostKey() bool {
	return c.w.o.passwords == changingPasswords && session.IsMarked(c.session)
}

// wantedPassword returns the password that a server must send for a session. The first secret one
// is not predictable, so it returns got then.
func (c *client) wantedPassword(id proto.SessionID, got []byte) []byte {
	derived := session.Password(id)
	switch {
	case !session.IsMarked(id):
		return derived[:]
	case c.w.o.passwords == changingPasswords:
		return got
	case c.session != 0:
		return c.passwd
	case bytes.Equal(got, derived[:]):
		c.w.recordFailure("client %d: session %v has the derived password", c.index, id)
	}
	c.w.check.count("secret passwords")
	return got
}
