package jaas

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf/javaopt"
	"zebu/internal/client"
	"zebu/internal/security/kerberos"
	"zebu/internal/security/sasl"
)

func TestIgnoredProperties(t *testing.T) {
	write := func(text string) string {
		file := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	const module = ` { Module required username="a" password="b"; };`
	forClient, forServer := write("Client"+module), write("Server"+module)
	define := "-D" + fileKey + "="
	for _, c := range []struct {
		inEffect      ClientProperties
		options, want string
	}{
		{nil, "-Xmx1g " + define + forClient, fileKey},
		{nil, "-XX:VMOptionsFile=" + write(define+forClient), fileKey},
		{nil, define + forClient + ".missing", fileKey},
		{nil, define + forServer + " -Dzookeeper.sasl.clientconfig=Server", "clientconfig"},
		{nil, "-Dzookeeper.client.secure=true", "zookeeper.client.secure"},
		{ClientProperties{fileKey: forClient}, "-D" + profileKey + "=/krb5.conf", profileKey},
		{ClientProperties{fileKey: forClient}, define + forServer, ""},
		{ClientProperties{"zookeeper.sasl.client": "false"}, define + forClient, ""},
		{nil, define + forServer, ""},
		{nil, "-D" + profileKey + "=/krb5.conf -Dother=1", ""},
	} {
		for _, variable := range javaopt.Foreign {
			env := map[string]string{variable: c.options}
			warnings := c.inEffect.Ignored(func(name string) string { return env[name] })
			if c.want == "" {
				assert.Empty(t, warnings, c.options)
			} else if assert.Len(t, warnings, 1, c.options) {
				assert.Regexp(t, c.want+".* in "+variable+": .*CLIENT_JVMFLAGS", warnings[0])
			}
		}
	}
}

// A command that continued without its login would create znodes as an anonymous client.
func TestBrokenClientSectionIsAnError(t *testing.T) {
	const good = `Client { Module required username=a password="${pw}"; };`
	loginOf := func(text, section string) (client.Login, error) {
		p := ClientProperties{fileKey: filepath.Join(t.TempDir(), "jaas.conf"), "pw": "b"}
		p["zookeeper.sasl.clientconfig"], p[profileKey] = section, krb5Conf(t, "")
		require.NoError(t, os.WriteFile(p[fileKey], []byte(text), 0o600))
		return p.Login()
	}
	login, err := loginOf(good, "")
	require.NoError(t, err)
	assert.NotNil(t, login)
	for name, tt := range map[string]struct{ text, section string }{
		"truncated":        {good[:len(good)-2], ""},
		"other section":    {good, "App"},
		"no user":          {"Client { Module required; };", ""},
		"unknown property": {`Client { Module required username=a password="${other}"; };`, ""},
		"no keytab":        {"Client { Krb5LoginModule required useKeyTab=true keyTab=none; };", ""},
	} {
		_, err := loginOf(tt.text, tt.section)
		assert.Error(t, err, name)
	}
}

// In DIGEST-MD5, the server proves that it knows the password too.
func TestPasswordLoginAuthenticatesBothSides(t *testing.T) {
	login := func(password, proof string) error {
		server := sasl.NewServer(sasl.ClientPort, "nonce", func(string) (string, bool) {
			return "right", true
		})
		send := func(token []byte) ([]byte, error) {
			response, err := server.Step(token)
			if server.Done() && proof != "" {
				response = []byte(proof)
			}
			return response, err
		}
		return PasswordLogin("bob", password)(t.Context(), client.Peer{}, send)
	}
	assert.NoError(t, login("right", ""))
	assert.ErrorIs(t, login("wrong", ""), sasl.ErrDenied)
	assert.ErrorIs(t, login("right", "rspauth=00000000000000000000000000000000"), sasl.ErrDenied)
}

func TestServiceIsThatOfTheReachedAddress(t *testing.T) {
	service := func(p ClientProperties, host string) string {
		return p.service(t.Context(), client.Peer{Host: host, IP: "127.0.0.1"})
	}
	assert.Equal(t, service(nil, "localhost"), service(nil, "alias.invalid"))
	asGiven := ClientProperties{canonicalizeKey: "false"}
	assert.Equal(t, "zookeeper/alias.invalid", service(asGiven, "Alias.invalid"))
}

func TestUnresponsiveKDCIsNotAwaited(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := awaitTicket(ctx, func(string) (kerberos.Ticket, error) {
		cancel()
		<-t.Context().Done()
		return kerberos.Ticket{}, nil
	}, "zookeeper/zk1")
	assert.ErrorIs(t, err, kerberos.ErrUnavailable)
}
