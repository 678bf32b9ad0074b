package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/types"
)

// Keytab contains the keys of principals.
type Keytab struct {
	file    string
	entries []keytabEntry
}

type keytabEntry struct {
	principal Principal
	version   uint32
	key       types.EncryptionKey
}

// ParseKeytab parses the content of a keytab. Errors contain the name of the file, and never a key.
func ParseKeytab(file string, data []byte) (*Keytab, error) {
	k := &Keytab{file: file}
	switch {
	case len(data) < 2 || data[0] != 5:
		return nil, fmt.Errorf("%s is not a keytab: write one with \"kadmin ktadd -k %s "+
			"PRINCIPAL\"", file, file)
	case data[1] != 2:
		return nil, fmt.Errorf("%s is a keytab of the old version %d: write it again with ktutil "+
			"(rkt, wkt)", file, data[1])
	}
	for r := (reader{data: data[2:]}); len(r.data) >= 4; {
		size := int32(r.uint32())
		if size == 0 {
			break
		}
		entry := r.take(max(int(size), -int(size)))
		if r.short {
			return nil, fmt.Errorf("%s is not complete: copy or write it again", file)
		}
		if size < 0 {
			continue // a deleted entry
		}
		e, ok, err := parseEntry(entry)
		if err != nil {
			return nil, fmt.Errorf("%s: entry %d: %w", file, len(k.entries)+1, err)
		}
		if ok {
			k.entries = append(k.entries, e)
		}
	}
	return k, nil
}

// parseEntry parses an entry. ok is false if its principal can be neither a user nor a service.
func parseEntry(data []byte) (e keytabEntry, ok bool, err error) {
	r := reader{data: data}
	parts := make([]string, 0, 2)
	count := r.uint16()
	realm := string(r.take(int(r.uint16())))
	for range count {
		if r.short {
			break
		}
		parts = append(parts, string(r.take(int(r.uint16()))))
	}
	r.uint32() // kind of name
	r.uint32() // time
	e.version = uint32(r.uint8())
	e.key.KeyType = int32(r.uint16())
	e.key.KeyValue = slices.Clone(r.take(int(r.uint16())))
	if r.short {
		return e, false, errors.New("is malformed")
	}
	if len(r.data) >= 4 {
		if version := r.uint32(); version != 0 {
			e.version = version
		}
	}
	e.principal, err = newPrincipal(parts, realm)
	return e, err == nil, nil
}

// reader reads integers in network byte order. After the end of the data, short is true, and it
// returns zeros.
type reader struct {
	data  []byte
	short bool
}

func (r *reader) take(n int) []byte {
	if n > len(r.data) {
		r.data, r.short = nil, true
		return nil
	}
	taken := r.data[:n]
	r.data = r.data[n:]
	return taken
}

func (r *reader) uint8() uint8 {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint16() uint16 {
	if b := r.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *reader) uint32() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// Principals returns the principals that the keytab has keys for, sorted and without duplicates.
func (k *Keytab) Principals() []string {
	var names []string
	for _, e := range k.entries {
		names = append(names, e.principal.String())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Check returns an error if the keytab has no key with which tickets for the principal can be
// accepted.
func (k *Keytab) Check(p Principal) error {
	var refused []string
	for _, e := range k.entries {
		if e.principal != p {
			continue
		}
		if checkKey(e.key) == nil {
			return nil
		}
		refused = append(refused, encryptionType(e.key.KeyType).String())
	}
	hint := fmt.Sprintf("add one with \"kadmin ktadd -k %s %v\"", k.file, p)
	if len(refused) > 0 {
		return fmt.Errorf("%s has no AES key for %v, only %s: %s",
			k.file, p, strings.Join(refused, ", "), hint)
	}
	others := "nothing else"
	if names := k.Principals(); len(names) > 0 {
		others = strings.Join(names, ", ")
	}
	return fmt.Errorf("%s has no key for %v, but for %s: %s, or correct the principal",
		k.file, p, others, hint)
}

// decryptTicket decrypts the encrypted part of a ticket for target with the keys of the service.
// The name in the ticket does not matter if the key fits: in Active Directory, all names of an
// account have the same key, and the keytab may have only one of them. The version of the key does
// not matter either, because some tools write keytabs with other versions than the KDC.
func (k *Keytab) decryptTicket(
	s service, target Principal, data types.EncryptedData,
) ([]byte, error) {
	const usageTicket = 2
	var versions []string
	for _, e := range k.entries {
		if !s.accepts(e.principal) || e.key.KeyType != data.EType || checkKey(e.key) != nil {
			continue
		}
		if plain, err := decrypt(data, e.key, usageTicket); err == nil {
			return plain, nil
		}
		if e.principal == target {
			versions = append(versions, fmt.Sprint(e.version))
		}
	}
	switch wanted := encryptionType(data.EType); {
	case !s.accepts(target):
		return nil, fmt.Errorf("the client has a ticket for %v, but this server is %v: connect "+
			"to it by the name in its principal, or give the client that principal "+
			"(zookeeper.server.principal)", target, s.principal)
	case !wanted.supported():
		return nil, fmt.Errorf("the ticket for %v is encrypted with %v: give the principal AES "+
			"keys in the KDC, and write them to %s with ktadd", target, wanted, k.file)
	case versions == nil:
		return nil, fmt.Errorf("%s has no %v key for %v, which the ticket needs: write it with "+
			"ktadd", k.file, wanted, target)
	}
	return nil, fmt.Errorf("the ticket for %v is encrypted with version %d of the key, %s has "+
		"version %s: write the current key to the keytab with ktadd, or let the client log in "+
		"again (kinit)",
		target, data.KVNO, k.file, strings.Join(versions, ", "))
}
