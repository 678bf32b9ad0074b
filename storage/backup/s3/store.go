package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"filippo.io/age"

	"zebu/internal/text/textfile"
)

const scheme = "s3://"

// IsURL reports whether an argument names a store, and not a directory.
func IsURL(arg string) bool { return strings.HasPrefix(arg, scheme) }

// Options say how to use a store.
type Options struct {
	Endpoint string // the default comes from the environment
	// CloudRole asks the cloud for credentials, also at its metadata address.
	CloudRole     bool
	VirtualHosted bool     // the bucket is part of the host name
	Recipients    []string // public keys of age, for which uploads are encrypted
	IdentityFile  string   // has private keys of age
}

// Store is a prefix in a bucket.
type Store struct {
	bucket       bucket
	endpoint     string
	name, prefix string
	recipients   []age.Recipient
	identities   []age.Identity
}

// Open checks the URL and the options. It does not connect to the store.
func Open(url string, o Options) (_ *Store, err error) {
	s := &Store{}
	s.name, s.prefix, _ = strings.Cut(strings.TrimRight(strings.TrimPrefix(url, scheme), "/"), "/")
	validPrefix := s.prefix == "" || (fs.ValidPath(s.prefix) && s.prefix != ".")
	if !IsURL(url) || !validPrefix || strings.ContainsAny(s.name, ":@") {
		return nil, errors.New("expected s3://BUCKET/PREFIX")
	}
	for _, key := range o.Recipients {
		//nolint:staticcheck // Its replacement refuses X25519 keys, which most users have.
		parsed, err := age.ParseRecipients(strings.NewReader(key))
		if err != nil { // the error could show a private key
			return nil, errors.New("--encrypt-to: expected a public key that begins with age1")
		}
		s.recipients = append(s.recipients, parsed...)
	}
	if _, err := s.encode(header{}, strings.NewReader(""), 0); err != nil {
		return nil, fmt.Errorf("--encrypt-to: %w", err) // some kinds of keys cannot be combined
	}
	if o.IdentityFile != "" {
		text, err := textfile.ReadFile(o.IdentityFile)
		if err == nil {
			s.identities, err = age.ParseIdentities(bytes.NewReader(text))
		}
		if err != nil {
			return nil, fmt.Errorf("--identity: %w", err)
		}
	}
	b, err := newS3Bucket(s.name, o)
	if err != nil {
		return nil, err
	}
	s.bucket, s.endpoint = b, b.client.EndpointURL().Host
	return s, nil
}

// String returns the URL of the prefix.
func (s *Store) String() string { return s.url(s.prefix) }

func (s *Store) url(key string) string { return scheme + s.name + "/" + key }
