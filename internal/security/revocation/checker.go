package revocation

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// Status is the reason why a certificate is refused.
type Status int

// The reasons.
const (
	Revoked     Status = iota
	NoSource           // neither the certificate nor the file says where its list is
	Unavailable        // the list cannot be read or used at present
)

// Error says which certificate of a chain is refused.
type Error struct {
	Cert   *x509.Certificate
	Status Status
	Text   string // follows the name of the certificate
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("%q %s", e.Cert.Subject, e.Text) }

// Checker checks certificates, and keeps the lists that it has read. Its methods can be called from
// several goroutines.
type Checker struct {
	// File has lists that take precedence over the addresses in certificates. While it cannot be
	// read, all certificates are refused. It may be empty.
	File string
	// Warn is called if a download has failed and the previous list stays in use. It may be nil.
	Warn func(address string, err error)
	// Urgent shortens the time that a check waits for a download if it can do without it.
	Urgent bool
	// Stopped is closed to refuse the certificates that wait for a download. It may be nil.
	Stopped <-chan struct{}

	sources table[sourceKey, source]
}

// Check checks each certificate of a path but the last, which is the trusted authority. The path
// must have been verified, because Check connects to the addresses in it.
func (c *Checker) Check(path []*x509.Certificate, now time.Time) *Error {
	// From the top, so that no address is used that a revoked authority has signed.
	for i := len(path) - 2; i >= 0; i-- {
		if err := c.check(path[i], path[i+1], now); err != nil {
			return err
		}
	}
	return nil
}

func (c *Checker) check(cert, issuer *x509.Certificate, now time.Time) *Error {
	var reasons []string
	status := NoSource
	queue := c.sourcesOf(cert, issuer, now)
	last := len(queue) - 1
	for i := 0; i < len(queue); i++ {
		place := queue[i].place
		lists, err := queue[i].get(now, i < last)
		if errors.Is(err, errPending) {
			queue = append(queue, queue[i]) // wait for it if the others fail
			continue
		}
		if err == nil {
			var revoked bool
			revoked, err = lookUp(cert, lists, now)
			if revoked {
				return &Error{cert, Revoked, "is revoked in " + place.name}
			}
			if err == nil {
				return nil
			}
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", place.name, err))
		isOwnFile := i == 0 && c.File != ""
		if isOwnFile && errors.Is(err, errNoList) {
			continue
		}
		status = Unavailable
		if isOwnFile && lists == nil {
			break
		}
	}
	if status == NoSource {
		reasons = append(reasons, "it names no list with an http, https or file address")
	}
	return &Error{cert, status, "cannot be checked for revocation: " + strings.Join(reasons, "; ")}
}

// lookUp reports whether a current list contains a certificate. If none does, the error says why
// that proves nothing.
func lookUp(cert *x509.Certificate, lists []*List, now time.Time) (revoked bool, err error) {
	covered := false
	for _, l := range lists {
		err = l.checkDates(now)
		if err == nil && l.Has(cert) {
			return true, nil
		}
		if err == nil {
			err = l.checkScope(cert)
		}
		covered = covered || err == nil
	}
	if covered {
		return false, nil
	}
	return false, err
}

// place is a file or a URL with lists.
type place struct {
	name   string
	isFile bool
}

// sourcesOf returns where to look for the list of a certificate, in order: the file, the addresses
// that have delivered a current list, and the others.
func (c *Checker) sourcesOf(cert, issuer *x509.Certificate, now time.Time) []*source {
	var first, others []*source
	if c.File != "" {
		first = append(first, c.source(place{c.File, true}, issuer))
	}
	for _, p := range places(cert) {
		if s := c.source(p, issuer); s.isReady(now) {
			first = append(first, s)
		} else {
			others = append(others, s)
		}
	}
	return append(first, others...)
}

// places returns those addresses in a certificate that can be used.
func places(cert *x509.Certificate) (places []place) {
	for _, address := range cert.CRLDistributionPoints {
		switch u, err := url.Parse(address); {
		case err != nil:
		case u.Scheme == "http", u.Scheme == "https":
			places = append(places, place{address, false})
		case u.Scheme == "file" && u.Path != "":
			places = append(places, place{u.Path, true})
		}
	}
	return places
}
