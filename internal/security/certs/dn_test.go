package certs

import (
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

type attr struct {
	oid   string
	tag   int
	value string
}

// encodeName returns the DER encoding of a subject. Each element of relative is a relative name.
func encodeName(t testing.TB, relative ...[]attr) []byte {
	t.Helper()
	type typeAndValue struct {
		Type  asn1.ObjectIdentifier
		Value asn1.RawValue
	}
	var sets []asn1.RawValue
	for _, r := range relative {
		var set []byte
		for _, a := range r {
			var oid asn1.ObjectIdentifier
			for _, arc := range strings.Split(a.oid, ".") {
				var n int
				fmt.Sscan(arc, &n)
				oid = append(oid, n)
			}
			value := asn1.RawValue{Tag: a.tag, Bytes: []byte(a.value)}
			der, err := asn1.Marshal(typeAndValue{oid, value})
			require.NoError(t, err)
			set = append(set, der...)
		}
		sets = append(sets, asn1.RawValue{Tag: asn1.TagSet, IsCompound: true, Bytes: set})
	}
	der, err := asn1.Marshal(sets)
	require.NoError(t, err)
	return der
}

const (
	utf8String      = asn1.TagUTF8String
	printableString = asn1.TagPrintableString
	ia5String       = asn1.TagIA5String
)

const (
	cn, country, locality = "2.5.4.3", "2.5.4.6", "2.5.4.7"
	state, street         = "2.5.4.8", "2.5.4.9"
	org, unit             = "2.5.4.10", "2.5.4.11"
	dc, uid               = "0.9.2342.19200300.100.1.25", "0.9.2342.19200300.100.1.1"
)

// TestSubjectName compares names with the ids that ZooKeeper 3.9.5 gives.
func TestSubjectName(t *testing.T) {
	one := func(oid string, value string) []attr { return []attr{{oid, utf8String, value}} }
	for _, c := range []struct {
		subject [][]attr
		want    string
	}{
		{nil, ""},
		{[][]attr{one(country, "US"), one(org, "Acme, Inc."), one(unit, "ops")}, `OU=ops,O=Acme\, Inc.,C=US`},
		{
			[][]attr{
				{{dc, ia5String, "org"}}, {{dc, ia5String, "example"}}, one(country, "US"), one(state, "New York"), one(locality, "Some, Where"),
				one(street, "1 Main"), one(org, "A"), one(cn, `#x "y"\z`),
			},
			`CN=\#x \"y\"\\z,O=A,STREET=1 Main,L=Some\, Where,ST=New York,C=US,DC=example,DC=org`,
		},
		{[][]attr{one(cn, " lead and trail "), {{oidEmail, ia5String, "a@b.c"}}}, `1.2.840.113549.1.9.1=#16056140622e63,CN=\ lead and trail\ `},
		{
			[][]attr{one(uid, "joe"), {{"2.5.4.5", printableString, "42"}}, one("2.5.4.12", "Dr"), one(cn, "Ünï Ж")},
			"CN=Ünï Ж,2.5.4.12=#0c024472,2.5.4.5=#13023432,UID=joe",
		},
		{[][]attr{one(country, "DE"), {{org, utf8String, "two"}, {unit, utf8String, "one"}}, one(cn, "m")}, "CN=m,O=two+OU=one,C=DE"},
	} {
		got, err := SubjectName(encodeName(t, c.subject...))
		if err != nil || got != c.want {
			t.Errorf("got %s (%v), want %s", got, err, c.want)
		}
		canonical, err := ParseName(got)
		assert.NoError(t, err)
		assert.Equal(t, got, canonical)
	}
}

func TestParseName(t *testing.T) {
	for text, want := range map[string]string{
		"":                     "",
		" cn = a b , o=c":      "CN=a b,O=c",
		`CN="a, b";OU=x + O=y`: `CN=a\, b,OU=x+O=y`,
		`CN=a\2Cb\C3\BC`:       `CN=a\,bü`,
		"emailAddress=a@b":     "1.2.840.113549.1.9.1=#1603614062",
		"OID.2.5.4.3=#0c0161":  "CN=a",
		"2.5.4.12=Dr":          "2.5.4.12=#13024472",
		"CN=":                  "CN=",
		"CN=a,":                "error",
		"CN":                   "error",
		"joe":                  "error",
		"unknown=a":            "error",
		`CN=a\`:                "error",
		`CN=a"b"`:              "error",
		`CN="a`:                "error",
		"CN=#0c02":             "error",
		"9.9=a":                "error",
		"CN=a,,O=b":            "error",
		"CN=a<b":               "error",
	} {
		got, err := ParseName(text)
		if err != nil {
			got = "error"
		}
		assert.Equal(t, want, got, "%s, err: %v", text, err)
	}
}

// TestNamesAsJava compares random names with Java.
func TestNamesAsJava(t *testing.T) {
	level.NeedAll(t)
	java := find(t, "java")
	const count = 20000
	var input strings.Builder
	var ours, texts []string
	add := func(kind, text, name string, err error) {
		fmt.Fprintf(&input, "%s %x\n", kind, text)
		if err != nil {
			name = "error"
		} else {
			name = "ok " + hex.EncodeToString([]byte(name))
		}
		ours, texts = append(ours, name), append(texts, fmt.Sprintf("%s %q", kind, text))
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range count {
		der := string(encodeName(t, randomName(r)...))
		name, err := SubjectName([]byte(der))
		add("der", der, name, err)
		text := randomText(r)
		name, err = ParseName(text)
		add("text", text, name, err)
	}
	cmd := exec.CommandContext(t.Context(), java, "testdata/Names.java")
	cmd.Stdin = strings.NewReader(input.String())
	out, err := cmd.Output()
	require.NoError(t, err)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if len(lines) != len(ours) {
		t.Fatalf("Java answered %d of %d names", len(lines), len(ours))
	}
	wrong := 0
	for i, theirs := range lines {
		bothFail := strings.HasPrefix(theirs, "error") && ours[i] == "error"
		if theirs == ours[i] || bothFail {
			continue
		}
		wrong++
		if wrong < 20 {
			t.Errorf("%s: Java: %s, zebu: %s", texts[i], readable(theirs), readable(ours[i]))
		}
	}
}

func readable(answer string) string {
	if digits, ok := strings.CutPrefix(answer, "ok "); ok {
		text, _ := hex.DecodeString(digits)
		return fmt.Sprintf("%q", text)
	}
	return answer
}

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// randomName returns a subject with all types of strings, special characters and invalid UTF-8.
func randomName(r *rand.Rand) [][]attr {
	oids := []string{
		cn, country, locality, state, street, org, unit, dc, uid, oidEmail,
		"2.5.4.5", "2.5.4.12", "1.2.3.4",
	}
	const universalString = 28
	tags := []int{
		utf8String, printableString, ia5String, asn1.TagT61String, asn1.TagBMPString,
		asn1.TagGeneralString, universalString, asn1.TagNumericString, asn1.TagOctetString,
	}
	pieces := []string{
		"a", "Z", " ", "  ", ",", "=", "+", "<", ">", "#", ";", `"`, `\`, "\r", "\n", "\x00", "ü",
		"Ж", "😀", "\xfc", "\xe2\x82", "\xf0\x9f", "\xc0\x80", "\xed\xa0\x80", "\x80",
	}
	var name [][]attr
	for range r.IntN(4) {
		var relative []attr
		for range 1 + r.IntN(2) {
			var value strings.Builder
			for range r.IntN(6) {
				value.WriteString(pick(r, pieces))
			}
			relative = append(relative, attr{pick(r, oids), pick(r, tags), value.String()})
		}
		name = append(name, relative)
	}
	return name
}

// randomText returns a text that may be a name. It has no forms that Java misreads: a backslash or
// a quoted separator before a separator, and a blank before hexadecimal digits at the end.
func randomText(r *rand.Rand) string {
	types := []string{
		"CN", "cn ", " O", "OU", "DC", "uid", "S", "st", "EMAILADDRESS",
		"T", "2.5.4.3", "OID.1.2.3", "X", "", "3.4",
	}
	pieces := []string{"a", "b1", " ", `\,`, `\ `, `\41b`, `\x`, "=", "#", "<", "/", "ü", "\r", "\\\r"}
	quotable := []string{"a", " ", `\"`, "<", "ü"}
	var b strings.Builder
	for i := range 1 + r.IntN(3) {
		if i > 0 {
			b.WriteString(pick(r, []string{",", ", ", ";", "+", " + "}))
		}
		b.WriteString(pick(r, types[:9+r.IntN(len(types)-8)]) + "=")
		switch r.IntN(6) {
		case 0:
			b.WriteString(pick(r, []string{"#0c0161", "#13", "#0c01 61", "#1301ff", "# "}))
		case 1:
			b.WriteString(` "`)
			for range r.IntN(4) {
				b.WriteString(pick(r, quotable))
			}
			b.WriteString(`" `)
		default:
			for range r.IntN(5) {
				b.WriteString(pick(r, pieces[:1+r.IntN(len(pieces))]))
			}
		}
	}
	return b.String()
}

// FuzzNames checks that a written name can be read again. As in Java, the exception is a carriage
// return at either end of a value: it is written with a backslash, but cannot be read with one.
func FuzzNames(f *testing.F) {
	f.Add([]byte("CN=a, O=\"b\"+OU=#0c0161"))
	f.Add(encodeName(f, []attr{{cn, utf8String, "a,b "}}))
	f.Fuzz(func(t *testing.T, text []byte) {
		if name, err := SubjectName(text); err == nil {
			if again, err := ParseName(name); err != nil && !strings.ContainsRune(name, '\r') {
				t.Errorf("%q cannot be read: %v", name, err)
			} else if err == nil && !strings.Contains(name, "\\00") && again != name {
				t.Errorf("%q is read as %q", name, again)
			}
		}
		if name, err := ParseName(string(text)); err == nil && !strings.Contains(name, "\\\r") {
			if again, err := ParseName(name); err != nil || again != name {
				t.Errorf("%q: %q is read as %q (%v), want the same", text, name, again, err)
			}
		}
	})
}
