package certs

import (
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// parseKeywords are the types of attributes that Java reads by name, besides those of RFC 2253.
var parseKeywords = map[string]string{
	"S":            "2.5.4.8",
	"T":            "2.5.4.12",
	"IP":           "1.3.6.1.4.1.42.2.11.2.1",
	"DNQUALIFIER":  "2.5.4.46",
	"DNQ":          "2.5.4.46",
	"SURNAME":      "2.5.4.4",
	"GIVENNAME":    "2.5.4.42",
	"INITIALS":     "2.5.4.43",
	"GENERATION":   "2.5.4.44",
	"EMAIL":        oidEmail,
	"EMAILADDRESS": oidEmail,
	"SERIALNUMBER": "2.5.4.5",
}

const (
	oidEmail           = "1.2.840.113549.1.9.1"
	oidDomainComponent = "0.9.2342.19200300.100.1.25"
)

func init() {
	for oid, keyword := range keywords {
		parseKeywords[keyword] = oid
	}
}

// ParseName reads a distinguished name that a person wrote, such as the id of an ACL, and returns
// it in the form of [SubjectName]. ZooKeeper accepts an id if it can be read, but it matches only
// if it already has that form.
func ParseName(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	var b strings.Builder
	for p := (nameParser{rest: text}); ; {
		oid, err := p.attributeType()
		if err != nil {
			return "", err
		}
		value, err := p.value(oid)
		if err != nil {
			return "", err
		}
		writeAttribute(&b, oid, value)
		separator, ok := p.next()
		if !ok {
			return b.String(), nil
		}
		if separator == ';' {
			separator = ','
		}
		b.WriteRune(separator)
	}
}

type nameParser struct{ rest string }

// next removes the next character. It returns false at the end of the text.
func (p *nameParser) next() (rune, bool) {
	r, size := utf8.DecodeRuneInString(p.rest)
	p.rest = p.rest[size:]
	return r, size > 0
}

// attributeType reads up to the equals sign.
func (p *nameParser) attributeType() (string, error) {
	keyword, rest, ok := strings.Cut(p.rest, "=")
	if !ok {
		return "", fmt.Errorf("expected TYPE=VALUE, got %q", p.rest)
	}
	p.rest = rest
	keyword = strings.ToUpper(strings.TrimSpace(keyword))
	if oid := parseKeywords[keyword]; oid != "" {
		return oid, nil
	}
	keyword = strings.TrimPrefix(keyword, "OID.")
	var oid asn1.ObjectIdentifier
	for _, arc := range strings.Split(keyword, ".") {
		n, err := strconv.ParseUint(arc, 10, 31)
		if err != nil {
			return "", fmt.Errorf("unknown attribute type %q", keyword)
		}
		oid = append(oid, int(n))
	}
	if _, err := asn1.Marshal(oid); err != nil {
		return "", fmt.Errorf("unknown attribute type %q", keyword)
	}
	return oid.String(), nil
}

// value reads a value in one of its three forms, and the blanks around it.
func (p *nameParser) value(oid string) (asn1.RawValue, error) {
	p.rest = strings.TrimLeft(p.rest, " \n")
	switch {
	case p.rest == "" || strings.ContainsAny(p.rest[:1], ",;+"):
		return encodeText("", "", false)
	case strings.HasPrefix(p.rest, "#"):
		return p.hexValue()
	case strings.HasPrefix(p.rest, `"`):
		p.rest = p.rest[1:]
		text, octets, err := p.text(`"`, true)
		if err != nil {
			return asn1.RawValue{}, err
		}
		p.rest = strings.TrimLeft(p.rest[1:], " \n")
		if p.rest != "" && !strings.ContainsAny(p.rest[:1], ",;+") {
			return asn1.RawValue{}, fmt.Errorf("%q follows a quoted value", p.rest)
		}
		text = strings.TrimFunc(text, func(r rune) bool { return r <= ' ' })
		return encodeText(oid, text, octets)
	}
	text, octets, err := p.text(",;+", false)
	if err != nil {
		return asn1.RawValue{}, err
	}
	return encodeText(oid, text, octets)
}

// hexValue reads the DER encoding of a value as hexadecimal digits.
func (p *nameParser) hexValue() (v asn1.RawValue, err error) {
	end := strings.IndexAny(p.rest, ",;+")
	if end < 0 {
		end = len(p.rest)
	}
	der, err := hex.DecodeString(p.rest[1:end])
	if err != nil {
		return v, fmt.Errorf("value %q: %w", p.rest[:end], err)
	}
	p.rest = p.rest[end:]
	if rest, err := asn1.Unmarshal(der, &v); err != nil || len(rest) > 0 {
		return v, errors.Join(errors.New("a value in hexadecimal digits is not in DER format"), err)
	}
	return v, nil
}

var errEscape = errors.New("a backslash needs a special character or two hexadecimal digits")

// text reads up to one of the characters in end, which stays, and resolves escapes. Without
// quotes, blanks at the end do not count, and special characters need a backslash. octets reports
// whether some bytes were written as hexadecimal digits.
func (p *nameParser) text(end string, quotes bool) (text string, octets bool, err error) {
	special := ",=\n+<>#;\\\" "
	if quotes {
		special = ",=\n+<>#;\\\""
	}
	var b strings.Builder
	length := 0 // without blanks at the end
	for p.rest != "" && !strings.ContainsAny(p.rest[:1], end) {
		r, _ := p.next()
		switch {
		case r == '\\':
			if len(p.rest) >= 2 {
				if octet, err := hex.DecodeString(p.rest[:2]); err == nil {
					b.Write(octet)
					p.rest, octets = p.rest[2:], true
					break
				}
			}
			escaped, ok := p.next()
			if !ok || !strings.ContainsRune(special, escaped) {
				return "", false, errEscape
			}
			b.WriteRune(escaped)
		case !quotes && strings.ContainsRune(`<>"`, r):
			return "", false, fmt.Errorf("%q needs a backslash", r)
		default:
			b.WriteRune(r)
			if r == ' ' && !quotes {
				continue
			}
		}
		length = b.Len()
	}
	if quotes && p.rest == "" {
		return "", false, errors.New("a quoted value does not end with a quote")
	}
	return b.String()[:length], octets, nil
}

// encodeText gives a text the type of string that Java gives it.
func encodeText(oid, text string, octets bool) (asn1.RawValue, error) {
	text = decodeText([]byte(text))
	v := asn1.RawValue{Tag: asn1.TagPrintableString}
	for _, r := range text {
		alphanumeric := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9')
		printable := alphanumeric || strings.ContainsRune(` '()+,-./:=?`, r)
		octets = octets || !printable
	}
	if octets {
		v.Tag = asn1.TagUTF8String
	}
	if oid == oidEmail || oid == oidDomainComponent {
		v.Tag = asn1.TagIA5String
		text = strings.Map(func(r rune) rune {
			if r > unicode.MaxASCII {
				return '?'
			}
			return r
		}, text)
	}
	v.Bytes = []byte(text)
	var err error
	v.FullBytes, err = asn1.Marshal(v)
	return v, err
}
