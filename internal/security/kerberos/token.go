package kerberos

import (
	"bytes"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/types"
)

// MaxToken is the length of the longest token that is accepted. Tickets of users with many groups
// have tens of kilobytes.
const MaxToken = 64 << 10

// Object identifiers of GSSAPI mechanisms, with their tags and lengths.
var (
	kerberosOID = []byte{0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 0x01, 0x02, 0x02}
	spnegoOID   = []byte{0x06, 0x06, 0x2b, 0x06, 0x01, 0x05, 0x05, 0x02}
)

// Kinds of messages in the frame of RFC 2743.
var (
	kindRequest = []byte{1, 0}
	kindReply   = []byte{2, 0}
)

// frame puts a Kerberos message into the frame that the first tokens of both sides have.
func frame(kind, message []byte) []byte {
	return asn1tools.AddASNAppTag(bytes.Join([][]byte{kerberosOID, kind, message}, nil), 0)
}

// parseFrame returns the message in a token, which must be of the given kind.
func parseFrame(token, kind []byte) ([]byte, error) {
	var raw asn1.RawValue
	rest, err := asn1.Unmarshal(token, &raw)
	if err != nil || len(rest) > 0 || raw.Class != asn1.ClassApplication || raw.Tag != 0 {
		return nil, errors.New("the first token is malformed: it is not a GSSAPI token")
	}
	if bytes.HasPrefix(raw.Bytes, spnegoOID) {
		return nil, errors.New("the token is for SPNEGO: the client must use the mechanism " +
			"Kerberos 5")
	}
	body, ok := bytes.CutPrefix(raw.Bytes, kerberosOID)
	if !ok {
		return nil, errors.New("the token is for a mechanism other than Kerberos 5")
	}
	message, ok := bytes.CutPrefix(body, kind)
	if !ok {
		return nil, errors.New("the token has a Kerberos message of the wrong kind")
	}
	return message, nil
}

// Key usage of wrap tokens (RFC 4121, 2).
const (
	usageServerWrap = 22
	usageClientWrap = 24
)

// Flags of wrap tokens (RFC 4121, 4.2.2).
const (
	flagFromServer = 1
	flagSealed     = 2
)

// wrapHeader is the length of the header of wrap tokens.
const wrapHeader = 16

// wrap returns a wrap token: text with a checksum, but not encrypted.
func wrap(key types.EncryptionKey, usage uint32, sequence uint32, text []byte) ([]byte, error) {
	et, err := crypto.GetEtype(key.KeyType)
	if err != nil {
		return nil, fmt.Errorf("make a wrap token: %w", err)
	}
	w := gssapi.WrapToken{
		EC:        uint16(et.GetHMACBitLength() / 8),
		SndSeqNum: uint64(sequence),
		Payload:   text,
	}
	if usage == usageServerWrap {
		w.Flags = flagFromServer
	}
	if err := w.SetCheckSum(key, usage); err != nil {
		return nil, fmt.Errorf("make a wrap token: %w", err)
	}
	return w.Marshal()
}

// unwrap checks a wrap token and returns its text.
func unwrap(key types.EncryptionKey, usage uint32, token []byte) ([]byte, error) {
	if len(token) <= wrapHeader {
		return nil, errors.New("a wrap token is too short")
	}
	if token[2]&flagSealed != 0 {
		return nil, errors.New("a wrap token is encrypted, which SASL does not allow before both " +
			"sides have agreed on it")
	}
	// The sender may have rotated what follows the header to the right.
	body := token[wrapHeader:]
	rotation := int(binary.BigEndian.Uint16(token[6:8])) % len(body)
	token = bytes.Join([][]byte{token[:wrapHeader], body[rotation:], body[:rotation]}, nil)
	var w gssapi.WrapToken
	if err := w.Unmarshal(token, usage == usageServerWrap); err != nil {
		return nil, fmt.Errorf("a wrap token is malformed: %w", err)
	}
	if ok, err := w.Verify(key, usage); err != nil || !ok {
		return nil, errors.New("a wrap token has a wrong checksum: it does not come from the " +
			"owner of the ticket")
	}
	return w.Payload, nil
}
