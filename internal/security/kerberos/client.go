package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Ticket proves the identity of a client to one service. [Login.Ticket] gets it from the KDC.
type Ticket struct {
	client     Principal
	ticket     messages.Ticket
	sessionKey types.EncryptionKey
}

// Client is the client's side of one exchange. It does not request mutual authentication, because
// only a server that can read the ticket can sign its offer.
type Client struct {
	ticket   Ticket
	now      time.Time
	step     step
	key      types.EncryptionKey // for wrap tokens
	sequence uint32
}

// NewClient returns the client's side of an exchange that begins now.
func NewClient(t Ticket, now time.Time) *Client { return &Client{ticket: t, now: now} }

// Step processes a token from the server and returns the client's next token. The first call, with
// nil, returns the request. The second checks the server's offer and returns the client's choice.
// Then done is true, and the server says whether it accepts the client.
func (c *Client) Step(token []byte) (answer []byte, done bool, err error) {
	switch {
	case len(token) > MaxToken:
		err = fmt.Errorf("a token has %d bytes, at most %d are allowed", len(token), MaxToken)
	case c.step == stepRequest:
		c.step = stepChoice
		answer, err = c.request()
	case c.step == stepChoice:
		c.step = stepDone
		answer, err = c.choose(token)
	default:
		err = errors.New("the exchange has already finished")
	}
	if err != nil {
		c.step = stepFailed
		return nil, false, fmt.Errorf("kerberos: %w", err)
	}
	return answer, c.step == stepDone, nil
}

// request returns the first token. It has a new key for the wrap tokens, so that an answer that
// was recorded in another exchange is refused.
func (c *Client) request() ([]byte, error) {
	client, key := c.ticket.client, c.ticket.sessionKey
	if err := checkKey(key); err != nil {
		return nil, fmt.Errorf("the ticket of %v %w", client, err)
	}
	flags := make([]byte, gssChecksumSize)
	binary.LittleEndian.PutUint32(flags, 16) // the size of the channel bindings, which are zero
	name := types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: client.parts()}
	a := types.Authenticator{
		AVNO:   protocolVersion,
		CRealm: client.Realm,
		CName:  name,
		Cksum:  types.Checksum{CksumType: gssChecksum, Checksum: flags},
		Cusec:  c.now.Nanosecond() / 1000,
		CTime:  c.now.UTC().Truncate(time.Second),
	}
	if err := a.GenerateSeqNumberAndSubKey(key.KeyType, len(key.KeyValue)); err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	c.key, c.sequence = a.SubKey, uint32(a.SeqNumber)
	out, err := messages.NewAPReq(c.ticket.ticket, key, a)
	if err != nil {
		return nil, fmt.Errorf("make an AP-REQ: %w", err)
	}
	message, err := out.Marshal()
	if err != nil {
		return nil, fmt.Errorf("make an AP-REQ: %w", err)
	}
	return frame(kindRequest, message), nil
}

// choose checks the server's offer and returns the client's choice.
func (c *Client) choose(offer []byte) ([]byte, error) {
	text, err := unwrap(c.key, usageServerWrap, offer)
	if err != nil {
		return nil, fmt.Errorf("the server's offer: %w", err)
	}
	if len(text) != layerSize || text[0]&noSecurityLayer == 0 {
		return nil, errors.New("the server demands a security layer, which is not supported")
	}
	choice := append([]byte{noSecurityLayer, 0, 0, 0}, c.ticket.client.String()...)
	return wrap(c.key, usageClientWrap, c.sequence, choice)
}
