package certs

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"
)

// Certificate describes a certificate that a [Source] presents or trusts.
type Certificate struct {
	Subject   string // in the form of [SubjectName]
	File      string
	Authority bool // it is in the trust store
	NotBefore time.Time
	NotAfter  time.Time
	Serial    string // the serial number in hexadecimal digits
}

// Certificates returns the certificates in use: first those that peers see, then those in the trust
// store.
func (s *Source) Certificates() []Certificate {
	_, _, _ = s.current()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.certificates()
}

func (s *Source) certificates() []Certificate {
	var list []Certificate
	add := func(cert *x509.Certificate, file string, authority bool) {
		list = append(list, Certificate{
			Subject:   subject(cert),
			File:      file,
			Authority: authority,
			NotBefore: cert.NotBefore,
			NotAfter:  cert.NotAfter,
			Serial:    fmt.Sprintf("%x", cert.SerialNumber),
		})
	}
	var shown []*x509.Certificate
	for _, pair := range s.keys.value {
		file, _ := s.options.KeyStore.files(false)
		for _, cert := range parsedChain(pair) {
			if !slices.ContainsFunc(shown, cert.Equal) { // keys can have the same authority
				shown = append(shown, cert)
				add(cert, file, false)
			}
		}
	}
	for _, cert := range s.trust.value.certs {
		add(cert, s.trust.value.file, true)
	}
	return list
}

// warnDays are the numbers of days before expiry at which a warning is due.
var warnDays = []int{30, 14, 7, 3, 1}

const (
	oneDay    = 24 * time.Hour
	shortLife = 90 * oneDay
)

// WarningLevel returns how urgent it is to renew the certificate. Zero means that it is not. The
// level rises 30, 14, 7, 3 and 1 days before expiry, and at expiry. For certificates that live less
// than 90 days, the first warning is due when a third of that time is left.
func (c *Certificate) WarningLevel(now time.Time) int {
	left, first := c.NotAfter.Sub(now), time.Duration(warnDays[0])*oneDay
	if life := c.NotAfter.Sub(c.NotBefore); life < shortLife {
		first = life / 3
	}
	if left > first {
		return 0
	}
	level := 1
	for _, days := range warnDays[1:] {
		if limit := time.Duration(days) * oneDay; limit < first && left <= limit {
			level++
		}
	}
	if left <= 0 {
		level++
	}
	return level
}

// IsOverdue reports whether the certificate has less than 14 days and at most a sixth of its
// lifetime left. That is also the rule of the alert ZebuCertificateExpires.
func (c *Certificate) IsOverdue(now time.Time) bool {
	left := c.NotAfter.Sub(now)
	return left < 14*oneDay && left <= c.NotAfter.Sub(c.NotBefore)/6
}

// Poll reads files that have changed and logs warnings about certificates that expire soon. The
// owner of the source calls it regularly, for example every minute. Files are also checked at each
// handshake.
func (s *Source) Poll(now time.Time) {
	_, _, _ = s.current()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.warnExpiry(now)
}

func (s *Source) warnExpiry(now time.Time) {
	warned := map[string]int{}
	for _, c := range s.certificates() {
		id := fmt.Sprint(c.Subject, c.File, c.NotAfter.Unix())
		level := c.WarningLevel(now)
		warned[id] = max(level, s.lastWarning[id])
		if level <= s.lastWarning[id] {
			continue
		}
		what := "certificate"
		if c.Authority {
			what = "authority"
		}
		if left := c.NotAfter.Sub(now); left > 0 {
			s.warnf("%s %s in %s expires in %s, on %s: renew it",
				what, c.Subject, c.File, formatDuration(left), formatTime(c.NotAfter))
		} else {
			s.warnf("%s %s in %s expired on %s: renew it",
				what, c.Subject, c.File, formatTime(c.NotAfter))
		}
	}
	s.lastWarning = warned
}

// formatDuration returns a duration in days, or in hours or minutes if it is short.
func formatDuration(d time.Duration) string {
	if d < 2*time.Hour {
		return fmt.Sprintf("%d minutes", d.Round(time.Minute)/time.Minute)
	}
	if d < 2*oneDay {
		return fmt.Sprintf("%d hours", d.Round(time.Hour)/time.Hour)
	}
	return fmt.Sprintf("%d days", d.Round(oneDay)/oneDay)
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

// logCertificates logs what the source uses after the files have been read.
func (s *Source) logCertificates() {
	for _, pair := range s.keys.value {
		file, _ := s.options.KeyStore.files(false)
		s.log.Info(s.options.Link+": certificate",
			zap.String("subject", subject(pair.Leaf)),
			zap.String("names", namesOf(pair.Leaf)),
			zap.String("end", formatTime(pair.Leaf.NotAfter)),
			zap.String("file", file))
	}
	if t := s.trust.value; len(t.certs) > 0 {
		s.log.Info(s.options.Link+": trusted authorities",
			zap.String("subjects", subjects(t.certs)), zap.String("file", t.file))
	}
	s.warnExpiry(time.Now())
}
