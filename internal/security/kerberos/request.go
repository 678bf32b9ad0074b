package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// DefaultSkew is the largest difference between the clocks of a client and a server, unless
// krb5.conf sets another.
const DefaultSkew = 5 * time.Minute

// usageAuthenticator is the key usage of a request's authenticator (RFC 4120, 7.5.1).
const usageAuthenticator = 11

// request is a client's request (AP-REQ) whose ticket and authenticator have been checked.
type request struct {
	id         requestID
	client     Principal
	sessionKey types.EncryptionKey
	key        types.EncryptionKey // for wrap tokens
	time       time.Time           // what the client's clock showed, without microseconds
	micros     int
	sequence   uint32
	mutual     bool // the client wants a proof that the server has the key
}

// service says which tickets a server accepts.
type service struct {
	principal Principal
	anyHost   bool // accept also the principals with other hosts that the keytab has
	maxSkew   time.Duration
}

func (s service) accepts(p Principal) bool {
	if s.anyHost {
		p.Host = s.principal.Host
	}
	return p == s.principal
}

// parseRequest checks a client's first token. It does not check whether the request was used
// before.
func parseRequest(token []byte, s service, keytab *Keytab, now time.Time) (*request, error) {
	message, err := parseFrame(token, kindRequest)
	if err != nil {
		return nil, err
	}
	var in messages.APReq
	if err := in.Unmarshal(message); err != nil || in.PVNO != protocolVersion {
		return nil, errors.New("the client's request (AP-REQ) is malformed")
	}
	target, err := newPrincipal(in.Ticket.SName.NameString, in.Ticket.Realm)
	if err != nil {
		return nil, fmt.Errorf("the service in the ticket: %w", err)
	}
	const useSessionKey = 1 // a ticket for another user instead of a service
	if in.APOptions.At(useSessionKey) != 0 {
		return nil, errors.New("the client uses user-to-user authentication, which is not " +
			"supported")
	}
	plain, err := keytab.decryptTicket(s, target, in.Ticket.EncPart)
	if err != nil {
		return nil, err
	}
	var ticket messages.EncTicketPart
	if err := ticket.Unmarshal(plain); err != nil {
		return nil, errors.New("the ticket is malformed")
	}
	client, err := newPrincipal(ticket.CName.NameString, ticket.CRealm)
	if err != nil {
		return nil, fmt.Errorf("the client in the ticket: %w", err)
	}
	r := &request{client: client, sessionKey: ticket.Key}
	r.id = newRequestID(in.EncryptedAuthenticator.Cipher)
	if err := checkKey(ticket.Key); err != nil {
		return nil, fmt.Errorf("the ticket of %v %w", client, err)
	}
	if err := s.checkTimes(client, &ticket, now); err != nil {
		return nil, err
	}
	return r, r.readAuthenticator(in.EncryptedAuthenticator, now, s.maxSkew)
}

// checkTimes checks that a ticket is valid now. The addresses in a ticket are not checked, because
// they are wrong behind a router that translates addresses.
func (s service) checkTimes(client Principal, ticket *messages.EncTicketPart, now time.Time) error {
	const invalid = 7 // the flag of a postdated ticket that the KDC has not validated
	begin := ticket.StartTime
	if begin.IsZero() {
		begin = ticket.AuthTime
	}
	switch {
	case ticket.Flags.At(invalid) != 0:
		return fmt.Errorf("the ticket of %v has not been validated by the KDC", client)
	case begin.Sub(now) > s.maxSkew:
		return fmt.Errorf("the ticket of %v is valid from %v, it is %v now: synchronise the "+
			"clocks of this server and of the KDC with NTP",
			client, formatTime(begin), formatTime(now))
	case now.Sub(ticket.EndTime) > s.maxSkew:
		return fmt.Errorf("the ticket of %v was valid until %v, it is %v now: the client must "+
			"log in again (kinit), or this server's clock is wrong",
			client, formatTime(ticket.EndTime), formatTime(now))
	}
	return nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// readAuthenticator checks the part of the request that proves that the client has the session key.
func (r *request) readAuthenticator(
	data types.EncryptedData, now time.Time, maxSkew time.Duration,
) error {
	plain, err := decrypt(data, r.sessionKey, usageAuthenticator)
	if err != nil {
		return fmt.Errorf("the authenticator of %v %w: the client does not own the ticket",
			r.client, err)
	}
	var a types.Authenticator
	if err := a.Unmarshal(plain); err != nil {
		return fmt.Errorf("the authenticator of %v is malformed", r.client)
	}
	// Only the ticket proves the identity of the client. The authenticator must not contradict it.
	if named, err := newPrincipal(a.CName.NameString, a.CRealm); err != nil || named != r.client {
		return fmt.Errorf("the authenticator is not from %v, which owns the ticket", r.client)
	}
	r.time, r.micros, r.sequence = a.CTime, a.Cusec, uint32(a.SeqNumber)
	skew := now.Sub(a.CTime.Add(time.Duration(a.Cusec) * time.Microsecond))
	if skew.Abs() > maxSkew {
		behind := "behind"
		if skew < 0 {
			behind = "ahead of"
		}
		return fmt.Errorf("the clock of %v is %v %s this server's, at most %v are allowed: "+
			"synchronise both with NTP", r.client, skew.Abs().Round(time.Second), behind, maxSkew)
	}
	r.key = r.sessionKey
	if len(a.SubKey.KeyValue) > 0 {
		if err := checkKey(a.SubKey); err != nil {
			return fmt.Errorf("the authenticator of %v %w", r.client, err)
		}
		r.key = a.SubKey
	}
	return r.readFlags(a.Cksum)
}

// The checksum of an authenticator contains the flags of GSSAPI (RFC 4121, 4.1.1).
const (
	gssChecksum     = 0x8003
	gssFlagsOffset  = 20
	gssChecksumSize = 24

	flagMutual   = 2
	flagDCEStyle = 0x1000
)

func (r *request) readFlags(c types.Checksum) error {
	if c.CksumType != gssChecksum || len(c.Checksum) < gssChecksumSize {
		return fmt.Errorf("the authenticator of %v is not for GSSAPI", r.client)
	}
	flags := binary.LittleEndian.Uint32(c.Checksum[gssFlagsOffset:])
	if flags&flagDCEStyle != 0 {
		return fmt.Errorf("%v requests DCE-style authentication, which is not supported",
			r.client)
	}
	r.mutual = flags&flagMutual != 0
	return nil
}

// Numbers of the reply (RFC 4120, 5.5.2).
const (
	usageReply      = 12
	tagReply        = 15
	tagReplyPart    = 27
	messageReply    = 15
	protocolVersion = 5
)

// reply returns the token with the server's proof (AP-REP) that it has the key of its principal.
func (r *request) reply(sequence uint32) ([]byte, error) {
	part, err := asn1.Marshal(messages.EncAPRepPart{
		CTime:          r.time,
		Cusec:          r.micros,
		SequenceNumber: int64(sequence),
	})
	if err != nil {
		return nil, fmt.Errorf("make an AP-REP: %w", err)
	}
	part = asn1tools.AddASNAppTag(part, tagReplyPart)
	encrypted, err := crypto.GetEncryptedData(part, r.sessionKey, usageReply, 0)
	if err != nil {
		return nil, fmt.Errorf("make an AP-REP: %w", err)
	}
	message, err := asn1.Marshal(messages.APRep{
		PVNO:    protocolVersion,
		MsgType: messageReply,
		EncPart: encrypted,
	})
	if err != nil {
		return nil, fmt.Errorf("make an AP-REP: %w", err)
	}
	return frame(kindReply, asn1tools.AddASNAppTag(message, tagReply)), nil
}
