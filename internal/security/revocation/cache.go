package revocation

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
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
	// longWait is how long after the start of a download a check waits for it, if it has the
	// previous list or another address to turn to. shortWait replaces it if the check is urgent, or
	// if the last download has failed.
	longWait  = 3 * time.Second
	shortWait = 500 * time.Millisecond
	// maxRedirects limits the redirects in a download.
	maxRedirects = 10
	// maxSources limits the places whose lists are kept. Beyond it, any one is dropped.
	maxSources = 1024
)

var (
	errPending = errors.New("the download has not finished")
	errStopped = errors.New("the server is stopping")
)

// table is a map with at most maxSources entries, for several goroutines.
type table[K comparable, V any] struct {
	mu      sync.Mutex // guards the field below
	entries map[K]*V
}

func (t *table[K, V]) get(key K, create func() *V) *V {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.entries[key]; v != nil {
		return v
	}
	if t.entries == nil {
		t.entries = map[K]*V{}
	}
	for other := range t.entries {
		if len(t.entries) < maxSources {
			break
		}
		delete(t.entries, other)
	}
	t.entries[key] = create()
	return t.entries[key]
}

type sourceKey struct {
	place  place
	issuer string // its certificate
}

// source caches the CRLs of one CA from one file or distribution point.
type source struct {
	place   place
	issuer  *x509.Certificate
	checker *Checker

	mu      sync.Mutex // guards the fields below, which are only for downloads
	lists   []*List
	err     error     // of the last attempt
	tried   time.Time // when the last download ended
	running *download
}

// download is a download in progress. Its goroutine ends within downloadTimeout.
type download struct {
	start time.Time
	wait  time.Duration // longWait or shortWait
	done  chan struct{}
}

func (c *Checker) source(p place, issuer *x509.Certificate) *source {
	return c.sources.get(sourceKey{p, string(issuer.Raw)}, func() *source {
		return &source{place: p, issuer: issuer, checker: c}
	})
}

// get returns at least one list, or an error. If other sources remain, that can be errPending.
func (s *source) get(now time.Time, othersRemain bool) ([]*List, error) {
	if s.place.isFile {
		lists, err := ReadFile(s.place.name)
		if err != nil {
			return nil, err
		}
		return signedBy(s.issuer, lists)
	}
	if d, hasCurrent := s.refresh(now); d != nil {
		var timeout <-chan time.Time
		if hasCurrent || othersRemain {
			timeout = time.After(d.wait - time.Since(d.start))
		}
		stopped := s.checker.Stopped
		if hasCurrent && s.checker.Urgent {
			stopped = nil // a leader that stops still needs its links, to hand over
		}
		select {
		case <-d.done:
		case <-stopped:
			return nil, errStopped
		case <-timeout:
			if !hasCurrent {
				return nil, errPending
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil && !s.hasCurrent(now) {
		return nil, s.err
	}
	return s.lists, nil
}

// isReady reports whether the last download has brought a list that is still current.
func (s *source) isReady(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err == nil && s.hasCurrent(now)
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
		s.running = &download{start: time.Now(), wait: longWait, done: make(chan struct{})}
		if s.err != nil || s.checker.Urgent {
			s.running.wait = shortWait
		}
		go s.run(s.running, now)
	}
	return s.running, hasCurrent
}

// run does a download that began at now. After a failure, the previous lists stay.
func (s *source) run(d *download, now time.Time) {
	defer close(d.done)
	lists, err := s.fetchCurrent(now)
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
	if err != nil && hadCurrent && s.checker.Warn != nil {
		s.checker.Warn(s.place.name, err)
	}
}

// fetchCurrent downloads the issuer's lists. It returns an error if none is current.
func (s *source) fetchCurrent(now time.Time) ([]*List, error) {
	data, err := fetch(s.place.name)
	if err != nil {
		return nil, err
	}
	lists, err := parse(data)
	if err == nil {
		lists, err = signedBy(s.issuer, lists)
	}
	if err != nil {
		return nil, err
	}
	err = lists[0].checkDates(now)
	lists = slices.DeleteFunc(lists, func(l *List) bool { return l.checkDates(now) != nil })
	if len(lists) == 0 {
		return nil, err
	}
	return lists, nil
}

func newest(lists []*List) (t time.Time) {
	for _, l := range lists {
		if l.crl.ThisUpdate.After(t) {
			t = l.crl.ThisUpdate
		}
	}
	return t
}

// checkRedirect allows only the host and port that the authority has signed, and HTTPS on that
// host.
func checkRedirect(next *http.Request, previous []*http.Request) error {
	from, to := previous[0].URL, next.URL
	toHTTPS := to.Scheme == "https" && to.Port() == ""
	samePort := to.Scheme == from.Scheme && to.Port() == from.Port()
	if !strings.EqualFold(to.Hostname(), from.Hostname()) || (!toHTTPS && !samePort) {
		return fmt.Errorf("it redirects to another server, %s://%s", to.Scheme, to.Host)
	}
	if len(previous) > maxRedirects {
		return errors.New("it redirects too often")
	}
	return nil
}

func fetch(address string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), downloadTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	response, err := (&http.Client{CheckRedirect: checkRedirect}).Do(request)
	var withAddress *url.Error
	if errors.As(err, &withAddress) {
		err = withAddress.Err
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the response has HTTP status %d", response.StatusCode)
	}
	return readAll(response.Body)
}
