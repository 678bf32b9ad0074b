package revocation

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"
)

const (
	// refreshInterval is the age at which a list is downloaded again, as in Java.
	refreshInterval = 30 * time.Second
	// retryInterval replaces refreshInterval while there is no current list.
	retryInterval = time.Second
	// downloadTimeout limits a download.
	downloadTimeout = 15 * time.Second
	// refreshWait is how long after the start of a download a check waits for it, if the previous
	// list is still current. A web server that hangs must not delay an election.
	refreshWait = 500 * time.Millisecond
	// maxSources limits the places whose lists are kept. Beyond it, any one is dropped.
	maxSources = 1024
)

type sourceKey struct {
	place  place
	issuer string // its certificate
}

// source has the lists that one authority has signed in one place.
type source struct {
	place  place
	issuer *x509.Certificate
	warn   func(address string, err error)

	mu      sync.Mutex // guards the fields below
	lists   []*List
	err     error     // of the last attempt
	content []byte    // of a file, when it was last parsed
	tried   time.Time // when the last download ended
	running *download
}

// download is a download in progress. Its goroutine ends within downloadTimeout.
type download struct {
	start time.Time
	done  chan struct{}
}

func (c *Checker) source(p place, issuer *x509.Certificate) *source {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := sourceKey{p, string(issuer.Raw)}
	if s := c.sources[key]; s != nil {
		return s
	}
	if c.sources == nil {
		c.sources = map[sourceKey]*source{}
	}
	for other := range c.sources {
		if len(c.sources) < maxSources {
			break
		}
		delete(c.sources, other)
	}
	c.sources[key] = &source{place: p, issuer: issuer, warn: c.Warn}
	return c.sources[key]
}

// get returns at least one list, or an error.
func (s *source) get(now time.Time) ([]*List, error) {
	if s.place.isFile {
		return s.read()
	}
	if d, hasCurrent := s.refresh(now); d != nil && hasCurrent {
		select {
		case <-d.done:
		case <-time.After(refreshWait - time.Since(d.start)):
		}
	} else if d != nil {
		<-d.done
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil && !s.hasCurrent(now) {
		return nil, s.err
	}
	return s.lists, nil
}

// read reads a file, and parses it if it has changed.
func (s *source) read() ([]*List, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, err := readFile(s.place.name)
	if err != nil {
		return nil, err
	}
	if s.content == nil || !bytes.Equal(data, s.content) {
		s.content = data
		s.lists, s.err = s.parse(data)
	}
	return s.lists, s.err
}

func (s *source) parse(data []byte) ([]*List, error) {
	lists, err := parse(data)
	if err != nil {
		return nil, err
	}
	return signedBy(s.issuer, lists)
}

func (s *source) hasCurrent(now time.Time) bool {
	return slices.ContainsFunc(s.lists, func(l *List) bool { return l.checkDates(now) == nil })
}

// refresh starts a download if one is due. It returns the download in progress, or nil.
func (s *source) refresh(now time.Time) (_ *download, hasCurrent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	interval := retryInterval
	hasCurrent = s.hasCurrent(now)
	if hasCurrent {
		interval = refreshInterval
	}
	if s.running == nil && now.Sub(s.tried) >= interval {
		s.running = &download{start: time.Now(), done: make(chan struct{})}
		go s.run(s.running, now)
	}
	return s.running, hasCurrent
}

// run does a download that began at now. After a failure, the previous lists stay.
func (s *source) run(d *download, now time.Time) {
	defer close(d.done)
	var lists []*List
	data, err := fetch(s.place.name)
	if err == nil {
		lists, err = s.parse(data)
	}
	s.mu.Lock()
	hadCurrent := s.hasCurrent(now)
	if err == nil && hadCurrent && newest(lists).Before(newest(s.lists)) {
		err = errors.New("the list is older than the previous one") // HTTP can be replayed
	}
	if err == nil {
		s.lists = lists
	}
	s.err, s.running, s.tried = err, nil, now.Add(time.Since(d.start))
	s.mu.Unlock()
	if err != nil && hadCurrent && s.warn != nil {
		s.warn(s.place.name, err)
	}
}

func newest(lists []*List) (t time.Time) {
	for _, l := range lists {
		if l.crl.ThisUpdate.After(t) {
			t = l.crl.ThisUpdate
		}
	}
	return t
}

func fetch(address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), downloadTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	var withAddress *url.Error
	if errors.As(err, &withAddress) {
		err = withAddress.Err
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the answer has the status %d", response.StatusCode)
	}
	return readAll(response.Body)
}
