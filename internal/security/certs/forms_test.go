package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/level"
)

func utf16LE(ascii string) string {
	return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00"
}

// checkKeyStore checks that a store has one key, that of want.
func checkKeyStore(t *testing.T, store Store, want *ca.Pair) {
	t.Helper()
	o := Options{KeyStore: store}
	pairs, notes, err := o.readKeys()
	if err != nil || notes != nil || len(pairs) != 1 || !pairs[0].Leaf.Equal(want.Cert) {
		t.Errorf("%+v: %d keys, notes %q: %v; want only the key of %s",
			store, len(pairs), notes, err, want.Cert.Subject)
	}
}

func TestPEMForms(t *testing.T) {
	a, b := string(certstest.Authority(t, "a").CertPEM()), string(certstest.Authority(t, "b").CertPEM())
	other := string(certstest.Authority(t, "other").CertPEM())
	for name, text := range map[string]string{
		"mark":              "\ufeff" + a + b,
		"marks":             "\ufeff" + a + "\ufeff" + b,
		"UTF-16":            utf16LE(strings.ReplaceAll(a+b, "\n", "\r\n")),
		"UTF-16 twice":      utf16LE(a) + utf16LE(b),
		"invisible":         a + strings.ReplaceAll(b, "CERTIFICATE", "CERTIFICATE\u200b"),
		"no newline":        strings.TrimSpace(a) + b,
		"CR":                strings.ReplaceAll(a+b, "\n", "\r"),
		"one line":          strings.ReplaceAll(a+b, "\n", " "),
		"indented":          "  " + strings.ReplaceAll(a+b, "\n", "\n  "),
		"text":              "0 s:CN = a\n" + a + "Bag Attributes\n  friendlyName: é\n" + b,
		"other label":       strings.ReplaceAll(a, "CERTIFICATE", "X509 CERTIFICATE") + b,
		"one commented out": a + "#" + strings.ReplaceAll(other, "\n", "\n#") + "\n" + b,
	} {
		o := Options{TrustStore: Store{Location: write(t, "trust.pem", []byte(text))}}
		trust, notes, err := o.readTrust()
		require.NoError(t, err, name)
		assert.Nil(t, notes, name)
		assert.Equal(t, "CN=a; CN=b", subjects(trust.certs), name)
	}
}

func TestPEMInTwoEncodings(t *testing.T) {
	a := string(certstest.Authority(t, "a").CertPEM())
	a += strings.Repeat("\n", len(a)%2) // so that it is also valid UTF-16
	for name, text := range map[string]string{
		"UTF-16 last":      a + utf16LE(a),
		"UTF-16 first":     utf16LE(a) + a,
		"between UTF-16":   utf16LE(a) + a + utf16LE(a),
		"both byte orders": utf16LE(a) + "\xfe\xff\x00" + utf16LE(a)[2:2*len(a)+1],
		"no mark":          utf16LE(a)[2:],
	} {
		o := Options{TrustStore: Store{Location: write(t, "trust.pem", []byte(text))}}
		_, _, err := o.readTrust()
		require.Error(t, err, name)
		assert.Regexp(t, `trust\.pem: .*UTF-16`, err.Error(), name)
	}
}

func TestPasswordInAnotherEncoding(t *testing.T) {
	pair := certstest.Member(t, certstest.Authority(t, "root"), "zk1")
	p12, err := pkcs12.Modern.Encode(pair.Key, pair.Cert, nil, "hiddän")
	require.NoError(t, err)
	file := write(t, "p12", p12)
	for store, want := range map[Store]string{
		{Password: "hiddÃ¤n"}: `not ASCII: write them as \\u escapes`, // UTF-8 in zoo.cfg
		{Password: "hidden"}:  "the password is wrong, or the file is corrupt$",
		{PasswordPath: write(t, "latin", []byte("hidd\xe4n"))}: "in UTF-8 in a password file",
		{PasswordPath: write(t, "wide", []byte("h\x00i\x00"))}: "wide: .*UTF-16",
		{PasswordPath: file + "Ã¤"}:                            `p12Ã¤: .* as \\u escapes`,
	} {
		store.Location = file
		o := Options{KeyStore: store}
		_, _, err := o.readKeys()
		require.Error(t, err, want)
		assert.Regexp(t, want, err.Error())
		assert.NotContains(t, err.Error(), "hidd")
	}
}

func TestUnreadableAuthority(t *testing.T) {
	good := certstest.Authority(t, "good")
	bad := *certstest.Authority(t, "bad").Cert
	p256 := []byte{0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7}
	bad.Raw = bytes.Replace(bad.Raw, p256, append(p256[:7:7], 6), 1) // a curve that Go lacks
	badPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: bad.Raw})
	p12, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{&bad, good.Cert}, "")
	require.NoError(t, err)
	for _, c := range []struct {
		store []byte
		note  string
	}{
		{slices.Concat(badPEM, good.CertPEM()), "certificate 1 (CN=bad): x509: unsupported elliptic curve"},
		{p12, "certificate 1 (CN=bad)"},
		{slices.Concat(badPEM[:100], good.CertPEM()), "certificate 1: its END line is missing"},
	} {
		o := Options{TrustStore: Store{Location: write(t, "trust", c.store)}}
		trust, notes, err := o.readTrust()
		if err != nil || len(notes) != 1 || !strings.Contains(notes[0], c.note) || subjects(trust.certs) != "CN=good" {
			t.Errorf("notes %q, want %s: %v", notes, c.note, err)
		}
	}
	o := Options{TrustStore: Store{Location: write(t, "trust", badPEM)}}
	_, _, err = o.readTrust()
	assert.ErrorContains(t, err, "CN=bad", "no readable authority")
}

// toBER gives all structures indefinite lengths, and cuts strings into pieces. It does the same
// inside strings that contain a structure, down to a depth.
func toBER(t *testing.T, der []byte, depth int) (ber []byte) {
	for len(der) > 0 {
		var v asn1.RawValue
		var err error
		der, err = asn1.Unmarshal(der, &v)
		require.NoError(t, err)
		isString := v.FullBytes[0] == asn1.TagOctetString || v.FullBytes[0] == 0x80
		var content []byte
		switch {
		case v.IsCompound:
			content = toBER(t, v.Bytes, depth)
		case isString && len(v.Bytes) > 100:
			if depth > 0 && v.Class == asn1.ClassUniversal {
				v.Bytes = toBER(t, v.Bytes, depth-1)
			}
			for piece := range slices.Chunk(v.Bytes, 100) {
				content = slices.Concat(content, []byte{asn1.TagOctetString, byte(len(piece))}, piece)
			}
		default:
			ber = append(ber, v.FullBytes...)
			continue
		}
		ber = slices.Concat(ber, []byte{v.FullBytes[0] | 0x20, 0x80}, content, []byte{0, 0})
	}
	return ber
}

func TestBER(t *testing.T) {
	pair := certstest.Member(t, certstest.Authority(t, "root"), "zk1")
	der := encode(t, pkcs12.LegacyRC2, pair)
	checkKeyStore(t, Store{Location: write(t, "s", toBER(t, der, 0)), Password: "changeit"}, pair)
	checkKeyStore(t, Store{Location: write(t, "s", append(der, '\n')), Password: "changeit"}, pair)

	// Without its checksum, the inside of the store can be changed too.
	var outer struct{ Version, Safe asn1.RawValue }
	_, err := asn1.Unmarshal(der, &outer)
	if err == nil {
		der, err = asn1.Marshal(outer)
	}
	require.NoError(t, err)
	ber := toBER(t, der, 1)
	checkKeyStore(t, Store{Location: write(t, "s", ber), Password: "changeit"}, pair)
	_, err = decode(ber, "wrong")
	assert.ErrorContains(t, err, "password is wrong", "wrong password")
	for size := range len(ber) {
		_, err := decode(ber[:size], "changeit")
		require.Error(t, err, "the first %d bytes are a store", size)
	}
}

func TestPKCS12Algorithms(t *testing.T) {
	pair := certstest.Member(t, certstest.Authority(t, "root"), "zk1")
	in := certstest.Combined(t, pair)
	for options, password := range map[string]string{
		"-macalg sha224":             "secret",
		"-macalg sha384":             "pässwörd€😀",
		"-macalg sha512-256":         "",
		"-nomac":                     "secret",
		"-legacy":                    "пароль",
		"-legacy -nomaciter":         "",
		"-keypbe NONE -certpbe NONE": "secret",
		"-keypbe aes-128-cbc -certpbe des-ede3-cbc":                 "secret",
		"-legacy -keypbe PBE-SHA1-2DES -certpbe PBE-SHA1-RC2-128":   "secret",
		"-legacy -keypbe PBE-SHA1-RC4-128 -certpbe PBE-SHA1-RC4-40": "secret",
		"-legacy -keypbe PBE-MD5-DES -certpbe PBE-SHA1-DES":         "secret",
	} {
		file := filepath.Join(t.TempDir(), strings.ReplaceAll(options, " ", ""))
		args := []string{"pkcs12", "-export", "-in", in, "-out", file, "-passout", "pass:" + password}
		run(t, "openssl", append(args, strings.Fields(options)...)...)
		checkKeyStore(t, Store{Location: file, Password: password}, pair)
	}
	checkKeyStore(t, Store{Location: write(t, "pbmac1", encode(t, pkcs12.Modern2026, pair)), Password: "changeit"}, pair)
}

func TestPasswordForms(t *testing.T) {
	level.NeedAll(t)
	const password = "pässwörd€"
	pair := certstest.Member(t, certstest.Authority(t, "root"), "zk1")
	store := filepath.Join(t.TempDir(), "store.jks")
	t.Setenv("LC_ALL", "C.UTF-8")
	run(t, "keytool", "-importkeystore", "-noprompt", "-srcalias", "1",
		"-srckeystore", write(t, "p12", encode(t, pkcs12.Modern, pair)), "-srcstorepass", "changeit",
		"-destkeystore", store, "-deststoretype", "JKS", "-deststorepass", password, "-destkeypass", password)
	checkKeyStore(t, Store{Location: store, Password: password}, pair)
	for _, text := range []string{password + "\n", "\ufeff" + password + "\r\n", "\xff\xfep\x00\xe4\x00s\x00s\x00w\x00\xf6\x00r\x00d\x00\xac\x20\r\x00\n\x00"} {
		checkKeyStore(t, Store{Location: store, PasswordPath: write(t, "password", []byte(text))}, pair)
	}
	p12, err := pkcs12.Modern.Encode(pair.Key, pair.Cert, nil, "x\r")
	require.NoError(t, err)
	checkKeyStore(t, Store{Location: write(t, "p12", p12), PasswordPath: write(t, "password", []byte("x\r\n"))}, pair)
}

func TestKeyThatTLSCannotUse(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	require.NoError(t, err)
	o := Options{KeyStore: Store{Location: certstest.Combined(t, certstest.Issue(t, nil, ca.Request{Name: "x", Key: key}))}}
	_, _, err = o.readKeys()
	assert.ErrorContains(t, err, "cannot use the curve P-224")
}

// TestSignaturesThatGoRefuses checks that the message has the true reason.
func TestSignaturesThatGoRefuses(t *testing.T) {
	dir := t.TempDir()
	issue := func(name string, args ...string) []*x509.Certificate {
		file := filepath.Join(dir, name)
		run(t, "openssl", append([]string{"req", "-x509", "-subj", "/CN=" + name, "-key", dir + "/key", "-out", file}, args...)...)
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		c, err := decode(text, "")
		require.NoError(t, err)
		return c.certs
	}
	run(t, "openssl", "genrsa", "-out", dir+"/key", "1024")
	trust := newTrust("trust.pem", issue("root", "-sha1"))
	for options, want := range map[string]string{
		"-sha256": "<nil>",
		"-sha1":   "CN=leaf is signed with SHA1-RSA",
		"-sha224": "CN=leaf is signed with the algorithm 1.2.840.113549.1.1.14",
		"-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:20":     "CN=leaf is signed with a form of RSA-PSS",
		"-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest": "<nil>",
	} {
		chain := issue("leaf", append(strings.Fields(options), "-CA", dir+"/root", "-CAkey", dir+"/key")...)
		_, err := trust.verify(chain, x509.ExtKeyUsageClientAuth, false, time.Now())
		assert.Contains(t, fmt.Sprint(err), want, "%s: %v,", options, err)
	}
}

func TestOptionalPassword(t *testing.T) {
	pair := certstest.Member(t, certstest.Authority(t, "root"), "zk1")
	open, err := pkcs12.Modern.Encode(pair.Key, pair.Cert, nil, "")
	require.NoError(t, err)
	locked := write(t, "locked", encode(t, pkcs12.Modern, pair))
	for _, store := range []Store{
		{Location: write(t, "open", open), Password: "changeit"},
		{Location: locked, Password: "changeit"},
		{Location: certstest.Dir(t, pair), PasswordPath: "/missing"},
	} {
		store.OptionalPassword = true
		checkKeyStore(t, store, pair)
	}
	o := Options{KeyStore: Store{Location: locked, PasswordPath: "/missing", OptionalPassword: true}}
	_, _, err = o.readKeys()
	require.Error(t, err)
	assert.Regexp(t, `^keyStore\.passwordPath: open /missing`, err.Error())
}

func TestKeyFileWithTwoKeys(t *testing.T) {
	root := certstest.Authority(t, "root")
	pair := certstest.Member(t, root, "zk1")
	keys := withKeys(t, root, certstest.Member(t, root), pair).KeyStore.Location
	o := Options{KeyStore: Store{Location: write(t, "crt", pair.CertPEM()), KeyLocation: keys}}
	pairs, notes, err := o.readKeys()
	require.NoError(t, err)
	require.Len(t, pairs, 1)
	assert.True(t, pairs.has(pair.Cert))
	assert.Len(t, notes, 1)
}

func TestPipeIsReadOnce(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	run(t, "mkfifo", pipe)
	text, written := certstest.Authority(t, "root").CertPEM(), make(chan error)
	go func() { written <- os.WriteFile(pipe, text, 0o600) }()
	source, _ := newSource(t, Options{TrustStore: Store{Location: pipe}})
	require.NoError(t, errors.Join(<-written, os.Chtimes(pipe, time.Unix(1, 0), time.Unix(1, 0))))
	assert.Len(t, source.Certificates(), 1, "certificates")
}
