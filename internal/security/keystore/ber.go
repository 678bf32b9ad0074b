package keystore

import (
	"bytes"
	"encoding/asn1"
	"errors"
)

// maxDepth limits how deeply values are nested.
const maxDepth = 32

var errBER = errors.New("its structure is malformed or incomplete")

// unmarshal is [asn1.Unmarshal] for BER. It ignores what follows the value.
func unmarshal(ber []byte, out any) error {
	der, _, err := toDER(ber, 0)
	if err == nil {
		_, err = asn1.Unmarshal(der, out)
	}
	if err != nil {
		return errBER // the texts of package asn1 describe Go's types
	}
	return nil
}

// toDER converts the first value in ber. It makes lengths definite and as short as possible, and
// joins the pieces of strings.
func toDER(ber []byte, depth int) (der, rest []byte, err error) {
	const compound, tagMask = 0x20, 0x1f
	if len(ber) < 2 || depth > maxDepth || ber[0]&tagMask == tagMask {
		return nil, nil, errBER
	}
	v := asn1.RawValue{
		Class:      int(ber[0] >> 6),
		Tag:        int(ber[0] & tagMask),
		IsCompound: ber[0]&compound != 0,
	}
	const indefinite = 0x80
	if ber[1] == indefinite && v.IsCompound {
		v.Bytes, rest, err = membersToDER(ber[2:], true, depth)
	} else {
		v.Bytes, rest, err = cutContent(ber[1:])
		if err == nil && v.IsCompound {
			v.Bytes, _, err = membersToDER(v.Bytes, false, depth)
		}
	}
	isString := v.Tag == asn1.TagOctetString || v.Tag == asn1.TagBMPString
	if err == nil && v.Class == asn1.ClassUniversal && isString {
		v.Bytes, err = joinPieces(v)
		v.IsCompound = false
	}
	if err != nil {
		return nil, nil, err
	}
	der, err = asn1.Marshal(v)
	return der, rest, err
}

// membersToDER converts the members of a value. If its length is indefinite, two zeros end them.
func membersToDER(ber []byte, indefinite bool, depth int) (der, rest []byte, err error) {
	for indefinite || len(ber) > 0 {
		if after, ended := bytes.CutPrefix(ber, []byte{0, 0}); ended && indefinite {
			return der, after, nil
		}
		var member []byte
		member, ber, err = toDER(ber, depth+1)
		if err != nil {
			return nil, nil, err
		}
		der = append(der, member...)
	}
	return der, nil, nil
}

// cutContent reads a definite length, and returns that many bytes and the rest.
func cutContent(b []byte) (content, rest []byte, err error) {
	const long = 0x80
	size, b := int64(b[0]), b[1:]
	if size >= long {
		digits := int(size - long)
		if digits == 0 || digits > len(b) {
			return nil, nil, errBER
		}
		size = 0
		for _, digit := range b[:digits] {
			size = min(size<<8|int64(digit), int64(len(b)))
		}
		b = b[digits:]
	}
	if size > int64(len(b)) {
		return nil, nil, errBER
	}
	return b[:size], b[size:], nil
}

// joinPieces returns the bytes of a string that may consist of other strings.
func joinPieces(v asn1.RawValue) (joined []byte, err error) {
	if !v.IsCompound {
		return v.Bytes, nil
	}
	for rest := v.Bytes; len(rest) > 0; {
		var piece asn1.RawValue
		rest, err = asn1.Unmarshal(rest, &piece)
		if err != nil {
			return nil, errBER
		}
		joined = append(joined, piece.Bytes...)
	}
	return joined, nil
}
