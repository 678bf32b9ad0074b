package kerberos

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/stretchr/testify/require"
)

const (
	aes128SHA1 = 17
	aes256SHA1 = 18
	aes128SHA2 = 19
	aes256SHA2 = 20
	rc4        = 23
)

// now is the server's time in the tests.
var now = time.Date(2026, 7, 1, 12, 0, 0, 123456000, time.UTC)

var (
	zk1 = Principal{"zookeeper", "zk1.example.com", "EXAMPLE.COM"}
	zk2 = Principal{"zookeeper", "zk2.example.com", "EXAMPLE.COM"}
)

// testKey is a key of a service in a keytab of a test.
type testKey struct {
	principal string
	version   uint8
	etype     int32
	password  string
}

var zk1Key = testKey{"zookeeper/zk1.example.com", 2, aes256SHA1, "secret"}

// writeKeytab writes a keytab with the library, in the realm of zk1.
func writeKeytab(t testing.TB, path string, keys ...testKey) {
	t.Helper()
	k := keytab.New()
	for _, key := range keys {
		err := k.AddEntry(key.principal, zk1.Realm, key.password, now, key.version, key.etype)
		require.NoError(t, err)
	}
	data, err := k.Marshal()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, data, 0o600))
}

// newTestService returns a service with the principal zk1 and the given keys.
func newTestService(t testing.TB, change func(*Config), keys ...testKey) *Service {
	t.Helper()
	path := filepath.Join(t.TempDir(), "zk.keytab")
	writeKeytab(t, path, keys...)
	rules, err := ParseRules("")
	require.NoError(t, err)
	c := Config{Keytab: path, Principal: zk1, Names: Names{Rules: rules, DefaultRealm: zk1.Realm}}
	if change != nil {
		change(&c)
	}
	s, err := NewService(c)
	require.NoError(t, err)
	return s
}

// issue returns a ticket as a KDC makes it. change may modify its encrypted part.
func issue(
	t testing.TB, service testKey, client Principal, session int32,
	change func(*messages.EncTicketPart),
) Ticket {
	t.Helper()
	name, _ := types.ParseSPNString(service.principal)
	key, _, err := crypto.GetKeyFromPassword(service.password, name, zk1.Realm, service.etype, nil)
	require.NoError(t, err)
	keySize := max(16, encryptionTypes[encryptionType(session)].keySize)
	part := messages.EncTicketPart{
		Flags:     types.NewKrbFlags(),
		Key:       types.EncryptionKey{KeyType: session, KeyValue: make([]byte, keySize)},
		CRealm:    client.Realm,
		CName:     types.PrincipalName{NameType: 1, NameString: client.parts()},
		AuthTime:  now.Add(-time.Hour),
		StartTime: now.Add(-time.Hour),
		EndTime:   now.Add(9 * time.Hour),
	}
	part.Key.KeyValue[0] = 1
	if change != nil {
		change(&part)
	}
	plain, err := asn1.Marshal(part)
	require.NoError(t, err)
	plain = asn1tools.AddASNAppTag(plain, 3)
	encrypted, err := crypto.GetEncryptedData(plain, key, 2, int(service.version))
	require.NoError(t, err)
	ticket := messages.Ticket{TktVNO: 5, Realm: zk1.Realm, SName: name, EncPart: encrypted}
	return Ticket{client: client, ticket: ticket, sessionKey: part.Key}
}

// requestToken returns a client's first token. change may modify the authenticator.
func requestToken(
	t testing.TB, ticket Ticket, flags byte, change func(*types.Authenticator),
) []byte {
	t.Helper()
	checksum := make([]byte, 24)
	checksum[0], checksum[20] = 16, flags
	a := types.Authenticator{
		AVNO:      5,
		CRealm:    ticket.client.Realm,
		CName:     types.PrincipalName{NameType: 1, NameString: ticket.client.parts()},
		Cksum:     types.Checksum{CksumType: 0x8003, Checksum: checksum},
		CTime:     now.Truncate(time.Second),
		Cusec:     123456,
		SeqNumber: 77,
	}
	if change != nil {
		change(&a)
	}
	request, err := messages.NewAPReq(ticket.ticket, ticket.sessionKey, a)
	require.NoError(t, err)
	message, err := request.Marshal()
	require.NoError(t, err)
	return frame(kindRequest, message)
}
