package kerberos

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var alice = Principal{Name: "alice", Realm: "EXAMPLE.COM"}

// TestExchange authenticates our own client with each encryption type.
func TestExchange(t *testing.T) {
	for _, etype := range []int32{aes128SHA1, aes256SHA1, aes128SHA2, aes256SHA2} {
		t.Run(encryptionType(etype).String(), func(t *testing.T) {
			key := testKey{zk1Key.principal, 1, etype, "secret"}
			server := newTestService(t, nil, key).NewServer(now)
			client := NewClient(issue(t, key, alice, etype, nil), now)
			request, done, err := client.Step(nil)
			require.NoError(t, err)
			require.False(t, done)
			offer, done, err := server.Step(request)
			require.NoError(t, err)
			require.False(t, done)
			assert.Empty(t, server.User(), "an identity before the end")
			assert.Equal(t, Principal{}, server.Principal(), "an identity before the end")
			choice, done, err := client.Step(offer)
			require.NoError(t, err)
			require.True(t, done)
			last, done, err := server.Step(choice)
			if err != nil || !done || last != nil {
				t.Fatalf("last token %v, %v, %v, want nil", last, done, err)
			}
			assert.Equal(t, "alice@EXAMPLE.COM", server.User())
			assert.Equal(t, alice, server.Principal())
			if _, done, err := server.Step(nil); err == nil || done || server.User() != "" {
				t.Error("a step after the end does not fail")
			}
		})
	}
}

// TestMutualAuthentication acts as a client that wants a proof of the server, as kazoo does.
func TestMutualAuthentication(t *testing.T) {
	server := newTestService(t, nil, zk1Key).NewServer(now)
	ticket := issue(t, zk1Key, alice, aes256SHA1, nil)
	token, done, err := server.Step(requestToken(t, ticket, 2, nil))
	require.NoError(t, err)
	require.False(t, done)
	message, err := parseFrame(token, kindReply)
	require.NoError(t, err)
	var reply messages.APRep
	require.NoError(t, reply.Unmarshal(message))
	plain, err := crypto.DecryptEncPart(reply.EncPart, ticket.sessionKey, 12)
	require.NoError(t, err)
	var part messages.EncAPRepPart
	require.NoError(t, part.Unmarshal(plain))
	assert.True(t, part.CTime.Equal(now.Truncate(time.Second)))
	assert.Equal(t, 123456, part.Cusec)
	offer, done, err := server.Step(nil)
	require.NoError(t, err)
	require.False(t, done)
	if n := binary.BigEndian.Uint64(offer[8:16]); n != uint64(part.SequenceNumber) {
		t.Errorf("the offer has number %d, want %d", n, part.SequenceNumber)
	}
	text, err := unwrap(ticket.sessionKey, usageServerWrap, offer)
	assert.NoError(t, err)
	assert.Equal(t, "\x01\x01\x00\x00", string(text))
	choice, err := wrap(ticket.sessionKey, usageClientWrap, 77, []byte{1, 0, 0, 0})
	require.NoError(t, err)
	_, done, err = server.Step(choice)
	require.NoError(t, err)
	require.True(t, done)
	assert.Equal(t, "alice@EXAMPLE.COM", server.User())
}

// TestRequestRefused modifies a request in one place each time.
func TestRequestRefused(t *testing.T) {
	other := testKey{"zookeeper/zk2.example.com", 2, aes256SHA1, "secret2"}
	backup := testKey{"backup/zk1.example.com", 2, aes256SHA1, "secret3"}
	for _, tt := range []struct {
		name   string
		key    testKey
		client Principal
		etype  int32
		ticket func(*messages.EncTicketPart)
		auth   func(*types.Authenticator)
		want   string // "" if the request is good
	}{
		{name: "unmodified"},
		{name: "clock 4 minutes behind", auth: func(a *types.Authenticator) { a.CTime = a.CTime.Add(-4 * time.Minute) }},
		{
			name: "clock behind",
			auth: func(a *types.Authenticator) { a.CTime = a.CTime.Add(-6 * time.Minute) },
			want: "clock of alice@EXAMPLE.COM is 6m0s behind this server's, at most 5m0s are allowed: synchronise both with NTP",
		},
		{name: "clock ahead", auth: func(a *types.Authenticator) { a.CTime = a.CTime.Add(6 * time.Minute) }, want: "6m0s ahead of"},
		{name: "ended", ticket: func(p *messages.EncTicketPart) { p.EndTime = now.Add(-6 * time.Minute) }, want: "was valid until 2026-07-01T11:54:00Z"},
		{name: "not yet valid", ticket: func(p *messages.EncTicketPart) { p.StartTime = now.Add(6 * time.Minute) }, want: "valid from 2026-07-01T12:06:00Z"},
		{name: "not validated", ticket: func(p *messages.EncTicketPart) { types.SetFlag(&p.Flags, 7) }, want: "not been validated"},
		{name: "another host", key: other, want: "ticket for zookeeper/zk2.example.com@EXAMPLE.COM, but this server is zookeeper/zk1.example.com@EXAMPLE.COM"},
		{name: "another service", key: backup, want: "ticket for backup/"},
		{name: "another key", key: testKey{zk1Key.principal, 3, aes256SHA1, "newer"}, want: "version 3 of the key, "},
		{name: "no key of the type", key: testKey{zk1Key.principal, 2, aes128SHA1, "secret"}, want: "has no aes128-cts-hmac-sha1-96 key"},
		{name: "RC4 ticket", key: testKey{zk1Key.principal, 2, rc4, "secret"}, want: "encrypted with arcfour-hmac (RC4): give the principal AES keys"},
		{name: "RC4 session", etype: rc4, want: "uses arcfour-hmac (RC4), which is not supported"},
		{name: "another name", auth: func(a *types.Authenticator) { a.CName.NameString = []string{"super"} }, want: "not from alice@EXAMPLE.COM"},
		{
			name:   "another realm",
			client: Principal{Name: "alice", Realm: "FOREIGN"},
			auth:   func(a *types.Authenticator) { a.CRealm = "EXAMPLE.COM" },
			want:   "not from alice@FOREIGN",
		},
		{name: "realm in the name", client: Principal{Name: "root@EXAMPLE.COM", Realm: "FOREIGN"}, want: "not allowed"},
		{name: "three parts", ticket: func(p *messages.EncTicketPart) { p.CName.NameString = []string{"a", "b", "c"} }, want: "3 parts"},
		{name: "no GSSAPI flags", auth: func(a *types.Authenticator) { a.Cksum = types.Checksum{} }, want: "not for GSSAPI"},
		{
			name: "RC4 subkey",
			auth: func(a *types.Authenticator) {
				a.SubKey = types.EncryptionKey{KeyType: rc4, KeyValue: make([]byte, 16)}
			},
			want: "uses arcfour-hmac (RC4)",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestService(t, nil, zk1Key, other, backup)
			if tt.key == (testKey{}) {
				tt.key = zk1Key
			}
			if tt.client == (Principal{}) {
				tt.client = alice
			}
			if tt.etype == 0 {
				tt.etype = aes256SHA1
			}
			ticket := issue(t, tt.key, tt.client, tt.etype, tt.ticket)
			_, _, err := s.NewServer(now).Step(requestToken(t, ticket, 0, tt.auth))
			checkError(t, err, tt.want)
		})
	}
}

func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("error %v, want %q", err, want)
	}
}

func TestAnyHost(t *testing.T) {
	alias := testKey{"zookeeper/zk.example.com", 1, aes256SHA1, "alias"}
	backup := testKey{"backup/zk1.example.com", 1, aes256SHA1, "backup"}
	s := newTestService(t, func(c *Config) { c.AnyHost = true }, zk1Key, alias, backup)
	for key, want := range map[testKey]string{
		zk1Key: "",
		alias:  "",
		backup: "but this server is",
		{"zookeeper/zk9.example.com", 1, aes256SHA1, "x"}: "no aes256-cts-hmac-sha1-96 key for zookeeper/zk9",
	} {
		ticket := issue(t, key, alice, aes256SHA1, nil)
		_, _, err := s.NewServer(now).Step(requestToken(t, ticket, 0, nil))
		checkError(t, err, want)
	}
}

// TestAlias accepts a ticket for another name that is encrypted with the server's key.
func TestAlias(t *testing.T) {
	ticket := issue(t, zk1Key, alice, aes256SHA1, nil)
	ticket.ticket.SName.NameString = []string{"zookeeper", "ZK.example.com"}
	_, _, err := newTestService(t, nil, zk1Key).NewServer(now).Step(requestToken(t, ticket, 0, nil))
	checkError(t, err, "")
}

func TestMalformedTokens(t *testing.T) {
	s := newTestService(t, nil, zk1Key)
	good := requestToken(t, issue(t, zk1Key, alice, aes256SHA1, nil), 0, nil)
	spnego := append([]byte{0x60, 8}, spnegoOID...)
	for name, tt := range map[string]struct {
		token []byte
		want  string
	}{
		"empty":     {nil, "uses DIGEST-MD5, not Kerberos"},
		"text":      {[]byte("hello"), "not a GSSAPI token"},
		"SPNEGO":    {spnego, "SPNEGO"},
		"too long":  {make([]byte, MaxToken+1), "65537 bytes, at most 65536"},
		"cut":       {good[:len(good)-1], "not a GSSAPI token"},
		"prolonged": {append(good[:len(good):len(good)], 0), "not a GSSAPI token"},
		"a reply":   {frame(kindReply, []byte{1}), "wrong kind"},
		"no ticket": {frame(kindRequest, []byte{1}), "malformed"},
	} {
		server := s.NewServer(now)
		_, _, err := server.Step(tt.token)
		assert.ErrorContains(t, err, tt.want, name)
		_, _, err = server.Step(good)
		assert.Error(t, err, "%s: the exchange goes on after an error", name)
	}
}

// TestNames checks which names a client may ask for, and which one it gets. A client that no rule
// matches must not get a name of its choice (CVE-2026-100252).
func TestNames(t *testing.T) {
	hbase := Principal{"hbase", "h1", "EXAMPLE.COM"}
	foreignUser := Principal{Name: "alice", Realm: "FOREIGN"}
	for _, tt := range []struct {
		client     Principal
		wanted, id string // id is "" if the server refuses
		short      bool
	}{
		{alice, "", "alice@EXAMPLE.COM", false},
		{alice, "alice@EXAMPLE.COM", "alice@EXAMPLE.COM", false},
		{alice, "alice@EXAMPLE.COM", "alice", true},
		{alice, "alice", "alice", true},
		{alice, "alice", "", false},
		{alice, "super", "", true},
		{hbase, "hbase/h1@EXAMPLE.COM", "hbase/h1@EXAMPLE.COM", false},
		{hbase, "hbase/h1@EXAMPLE.COM", "hbase", true},
		{hbase, "hbase/h2@EXAMPLE.COM", "", true},
		{foreignUser, "alice@FOREIGN", "alice@FOREIGN", true},
		{foreignUser, "", "alice@FOREIGN", true},
		{foreignUser, "alice", "", true},
		{foreignUser, "alice@EXAMPLE.COM", "", false},
	} {
		s := newTestService(t, func(c *Config) {
			c.Names.RemoveHost, c.Names.RemoveRealm = tt.short, tt.short
		}, zk1Key)
		ticket := issue(t, zk1Key, tt.client, aes256SHA1, nil)
		server := s.NewServer(now)
		_, _, err := server.Step(requestToken(t, ticket, 0, nil))
		require.NoError(t, err)
		text := append([]byte{1, 0, 0, 0}, tt.wanted...)
		choice, err := wrap(ticket.sessionKey, usageClientWrap, 77, text)
		require.NoError(t, err)
		_, done, err := server.Step(choice)
		if server.User() != tt.id || done != (tt.id != "") || done != (err == nil) {
			t.Errorf("%v as %q (short %v): %q, %v, %v, want %q",
				tt.client, tt.wanted, tt.short, server.User(), done, err, tt.id)
		}
	}
}

// TestChoiceRefused modifies the client's last token.
func TestChoiceRefused(t *testing.T) {
	s := newTestService(t, nil, zk1Key)
	ticket := issue(t, zk1Key, alice, aes256SHA1, nil)
	text := []byte("\x01\x00\x00\x00alice@EXAMPLE.COM")
	good, err := wrap(ticket.sessionKey, usageClientWrap, 77, text)
	require.NoError(t, err)
	modified := func(change func(b []byte) []byte) []byte { return change(slices.Clone(good)) }
	layer, _ := wrap(ticket.sessionKey, usageClientWrap, 77, []byte{4, 0, 0, 0})
	short, _ := wrap(ticket.sessionKey, usageClientWrap, 77, []byte{1})
	fromServer, _ := wrap(ticket.sessionKey, usageServerWrap, 77, []byte{1, 0, 0, 0})
	for name, tt := range map[string]struct {
		token []byte
		want  string
	}{
		"good":        {good, ""},
		"rotated":     {modified(rotate), ""},
		"layer":       {layer, `set its quality of protection to "auth"`},
		"short":       {short, `quality of protection`},
		"from server": {fromServer, "malformed"},
		"empty":       {nil, "too short"},
		"header only": {good[:16], "too short"},
		"encrypted":   {modified(func(b []byte) []byte { b[2] |= 2; return b }), "encrypted"},
		"other name":  {modified(func(b []byte) []byte { b[20] = 'b'; return b }), "wrong checksum"},
		"long sum":    {modified(func(b []byte) []byte { b[4] = 255; return b }), "malformed"},
	} {
		server := s.NewServer(now)
		_, _, err := server.Step(requestToken(t, ticket, 0, nil))
		require.NoError(t, err)
		_, done, err := server.Step(tt.token)
		if done != (tt.want == "") {
			t.Errorf("%s: done %v, want %t", name, done, !done)
		}
		checkError(t, err, tt.want)
	}
}

// rotate rotates what follows the header of a wrap token by 5 bytes to the right, as some clients
// do.
func rotate(token []byte) []byte {
	head, body := token[:16], token[16:]
	binary.BigEndian.PutUint16(head[6:], 5)
	n := len(body) - 5
	return append(append(append([]byte(nil), head...), body[n:]...), body[:n]...)
}

func TestReplay(t *testing.T) {
	s := newTestService(t, nil, zk1Key)
	ticket := issue(t, zk1Key, alice, aes256SHA1, nil)
	first, second := requestToken(t, ticket, 0, nil), requestToken(t, ticket, 0, nil)
	for _, tt := range []struct {
		token []byte
		want  string
	}{{first, ""}, {second, ""}, {first, "sent twice"}, {second, "sent twice"}} {
		_, _, err := s.NewServer(now).Step(tt.token)
		checkError(t, err, tt.want)
	}
}

func TestReplayCache(t *testing.T) {
	id := func(n byte) requestID { return requestID{n} }
	c := newReplayCache(3, DefaultSkew)
	for i, tt := range []struct {
		id    byte
		after time.Duration
		isNew bool
	}{
		{1, 0, true}, {1, 0, false}, {2, time.Minute, true},
		{2, 10 * time.Minute, false}, // 1 and 2 are in the older generation
		{3, 10 * time.Minute, true}, {4, 10 * time.Minute, true}, {5, 10 * time.Minute, true},
		{1, 10 * time.Minute, true}, // the newer generation was full, so 1 is forgotten
		{3, 10 * time.Minute, false},
		{3, 40 * time.Minute, true}, // all are too old
	} {
		assert.Equal(t, tt.isNew, c.add(id(tt.id), now.Add(tt.after)),
			"request %d (%d) is new", i, tt.id)
	}
	assert.LessOrEqual(t, len(c.newer)+len(c.previous), 6, "requests")
}

// TestClientErrors checks that the client detects a server without the key of the service.
func TestClientErrors(t *testing.T) {
	client := NewClient(issue(t, zk1Key, alice, aes256SHA1, nil), now)
	_, _, err := client.Step(nil)
	require.NoError(t, err)
	forged, err := wrap(client.ticket.sessionKey, usageServerWrap, 1, []byte{1, 1, 0, 0})
	require.NoError(t, err)
	_, done, err := client.Step(forged)
	assert.Error(t, err, "an offer with the key of another exchange")
	assert.False(t, done, "an offer with the key of another exchange")
	_, _, err = client.Step(forged)
	assert.Error(t, err, "the exchange goes on after an error")
}

func FuzzServer(f *testing.F) {
	s := newTestService(f, nil, zk1Key)
	ticket := issue(f, zk1Key, alice, aes256SHA1, nil)
	good := requestToken(f, ticket, 0, nil)
	choice, err := wrap(ticket.sessionKey, usageClientWrap, 77, []byte{1, 0, 0, 0})
	require.NoError(f, err)
	f.Add(good, choice)
	f.Fuzz(func(t *testing.T, first, last []byte) {
		server := s.NewServer(now)
		if _, _, err := server.Step(first); err == nil && server.request.client != alice {
			t.Errorf("a request of %v is accepted: %x", server.request.client, first)
		}
		server = s.NewServer(now)
		_, _, err := server.Step(requestToken(t, ticket, 0, nil))
		require.NoError(t, err)
		if _, done, _ := server.Step(last); done && server.User() != "alice@EXAMPLE.COM" {
			t.Errorf("authenticated as %q with %x", server.User(), last)
		}
	})
}

func BenchmarkServer(b *testing.B) {
	s := newTestService(b, nil, zk1Key)
	ticket := issue(b, zk1Key, alice, aes256SHA1, nil)
	choice, err := wrap(ticket.sessionKey, usageClientWrap, 77, []byte{1, 0, 0, 0})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		b.StopTimer()
		request := requestToken(b, ticket, 0, nil)
		b.StartTimer()
		server := s.NewServer(now)
		if _, _, err := server.Step(request); err != nil {
			b.Fatal(err)
		}
		if _, _, err := server.Step(choice); err != nil {
			b.Fatal(err)
		}
	}
}
