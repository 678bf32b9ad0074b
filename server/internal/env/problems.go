package env

import (
	"maps"
	"slices"
	"sync"
)

// Problems contains messages about problems with which the server can continue. The four-letter
// words srvr, stat and mntr and the command 'zebu status' show them until they are solved.
type Problems struct {
	mu  sync.Mutex
	all map[string]string // the keys are the subjects
}

// Set replaces the message of a subject. An empty text removes it. It reports whether the message
// has changed.
func (p *Problems) Set(subject, text string) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed = p.all[subject] != text
	switch {
	case text == "":
		delete(p.all, subject)
	case p.all == nil:
		p.all = map[string]string{subject: text}
	default:
		p.all[subject] = text
	}
	return changed
}

// List returns the messages, sorted by subject.
func (p *Problems) List() (texts []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, subject := range slices.Sorted(maps.Keys(p.all)) {
		texts = append(texts, p.all[subject])
	}
	return texts
}
