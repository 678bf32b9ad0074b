package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"zebu/internal/text/terminal"
)

// rdnSET is a relative name: one or more attributes. The suffix SET makes package asn1 read it as a
// set.
type rdnSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// keywords are the types of attributes that have a short name in RFC 2253.
var keywords = map[string]string{
	"2.5.4.3":                    "CN",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "ST",
	"2.5.4.9":                    "STREET",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"0.9.2342.19200300.100.1.25": "DC",
	"0.9.2342.19200300.100.1.1":  "UID",
}

// SubjectName returns the identity that ZooKeeper gives the owner of a certificate with this
// subject (RawSubject). It is the result of Java's X500Principal.getName.
func SubjectName(subject []byte) (string, error) {
	var relative []rdnSET
	if rest, err := asn1.Unmarshal(subject, &relative); err != nil || len(rest) > 0 {
		return "", fmt.Errorf("subject of a certificate: %w", errors.Join(err, trailing(rest)))
	}
	var b strings.Builder
	for i := len(relative) - 1; i >= 0; i-- {
		for j, a := range relative[i] {
			if j > 0 {
				b.WriteByte('+')
			}
			writeAttribute(&b, a.Type.String(), a.Value)
		}
		if i > 0 {
			b.WriteByte(',')
		}
	}
	return b.String(), nil
}

func trailing(rest []byte) error {
	if len(rest) > 0 {
		return fmt.Errorf("%d bytes follow it", len(rest))
	}
	return nil
}

func writeAttribute(b *strings.Builder, oid string, value asn1.RawValue) {
	keyword := keywords[oid]
	if keyword == "" || !isString(value) {
		if keyword == "" {
			keyword = oid
		}
		b.WriteString(keyword + "=#" + hex.EncodeToString(value.FullBytes))
		return
	}
	b.WriteString(keyword + "=" + escapeValue(decodeText(value.Bytes)))
}

// isString reports whether Java reads a value as text.
func isString(v asn1.RawValue) bool {
	if v.Class != asn1.ClassUniversal {
		return false
	}
	switch v.Tag {
	case asn1.TagPrintableString, asn1.TagUTF8String, asn1.TagT61String, asn1.TagIA5String,
		asn1.TagGeneralString, asn1.TagBMPString:
		return true
	}
	return false
}

// decodeText reads bytes as UTF-8, whatever the type of the string is, as Java does. It replaces
// each incomplete character and each surrogate, not each of their bytes.
func decodeText(text []byte) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 {
			for size < len(text) && !utf8.FullRune(text[:size+1]) {
				size++
			}
			if len(text) >= 3 && text[0] == 0xed && text[1]&0xe0 == 0xa0 && text[2]&0xc0 == 0x80 {
				size = 3
			}
		}
		b.WriteRune(r)
		text = text[size:]
	}
	return b.String()
}

// escapeValue writes a value as RFC 2253 requires.
func escapeValue(text string) string {
	var b strings.Builder
	start := len(text) - len(strings.TrimLeft(text, " \r"))
	end := len(strings.TrimRight(text, " \r"))
	for i, r := range text {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, r), i < start, i >= end:
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
}

// name returns a subject for messages.
func name(raw []byte) string {
	text, err := SubjectName(raw)
	switch {
	case err != nil:
		return "(unreadable)"
	case text == "":
		return "(no subject)"
	}
	return terminal.Line(text)
}

func subject(cert *x509.Certificate) string { return name(cert.RawSubject) }

// subjects lists certificates for messages.
func subjects(certs []*x509.Certificate) string {
	var list []string
	for _, cert := range certs {
		list = append(list, subject(cert))
	}
	return strings.Join(shorten(list), "; ")
}

// escapeAll escapes control characters in untrusted texts.
func escapeAll(texts []string) []string {
	list := make([]string, 0, len(texts))
	for _, t := range texts {
		list = append(list, terminal.Line(t))
	}
	return list
}

// shorten replaces all but the first ten entries of a list with their number.
func shorten(list []string) []string {
	const most = 10
	if len(list) <= most {
		return list
	}
	return append(list[:most:most], fmt.Sprintf("and %d more", len(list)-most))
}
