package discovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
)

// Service is a service at one moment. It never changes.
type Service struct {
	Name string
	// Instances are sorted, and have each address and port once.
	Instances []*Instance

	// all has an instance for each registration, sorted. One process can have several, such as one
	// for each version of a Dubbo service.
	all        []*Instance
	index      proto.Zxid
	registered []bool // says for each place whether the service has a directory there
	tags       func() []string
	enabled    func() []*Instance
	bodyCache  bodyCache
}

func newService(name string, places int, all []*Instance) *Service {
	s := &Service{
		Name:       name,
		all:        all,
		registered: make([]bool, places),
		tags:       sync.OnceValue(func() []string { return allTags(all) }),
	}
	s.Instances = selectInstances(all, nil)
	s.enabled = sync.OnceValue(func() []*Instance { return onlyEnabled(s.Instances) })
	return s
}

// withTags returns the instances that have all tags in one registration.
func (s *Service) withTags(tags []string) []*Instance {
	if len(tags) == 0 {
		return s.Instances
	}
	return selectInstances(s.all, tags)
}

// selectInstances returns those of the sorted registrations that have all tags, with each address
// and port once.
func selectInstances(all []*Instance, tags []string) []*Instance {
	list := make([]*Instance, 0, len(all))
	for _, i := range all {
		if !i.hasTags(tags) {
			continue
		}
		if i.onlyTag != "" && !containsFold(tags, i.onlyTag) {
			reserved := *i
			reserved.Disabled = true
			i = &reserved
		}
		list = append(list, i)
	}
	merged := list[:0]
	for len(list) > 0 {
		n := 1
		for n < len(list) && list[n].sameEndpoint(list[0]) {
			n++
		}
		merged, list = append(merged, merge(list[:n])), list[n:]
	}
	return merged
}

// merge returns one instance for those with the same address and port: the first enabled one, with
// the tags of all enabled ones. If none is enabled, all count.
func merge(same []*Instance) *Instance {
	if len(same) == 1 {
		return same[0]
	}
	if enabled := onlyEnabled(same); len(enabled) > 0 {
		same = enabled
	}
	first := *same[0]
	if tags := allTags(same); len(tags) > 0 {
		first.Tags = tags
	}
	return &first
}

// onlyEnabled returns the enabled instances. The result can be the argument.
func onlyEnabled(instances []*Instance) []*Instance {
	isDisabled := func(i *Instance) bool { return i.Disabled }
	if !slices.ContainsFunc(instances, isDisabled) {
		return instances
	}
	return slices.DeleteFunc(slices.Clone(instances), isDisabled)
}

// Catalog has the services of a server's tree. Its methods can be called concurrently.
type Catalog struct {
	source      Source
	log         *zap.Logger
	syncTimeout time.Duration

	mu          sync.RWMutex
	services    map[string]*Service
	byLowerName map[string][]string // names by their lower-case form
	parents     map[string]int      // counts for each suffix the services named *.suffix
	names       *nameList           // nil until it is requested after a change
	absentIndex []proto.Zxid        // each place's index for services that are not there
	latest      proto.Zxid          // index of the list of services
	seen        uint64              // number of changes of the source that the catalog contains
	invalid     int
	updated     chan struct{}        // closed at the next update
	notifiers   map[string]*notifier // by the lower-case names for which requests wait
}

// notifier wakes the requests that wait for a change of a service.
type notifier struct {
	changed chan struct{} // closed at the next change
	waiting int
}

// nameList has the names of all services with instances at one moment, and the tags of each.
type nameList struct {
	tags      map[string][]string
	bodyCache bodyCache
}

// anyService is the key for changes of any service.
const anyService = ""

// defaultSyncTimeout is how long a query waits for changes that have been applied but are not in
// the catalog yet. That usually takes microseconds.
const defaultSyncTimeout = time.Second

// update is what an updater publishes.
type update struct {
	services    []*Service
	reset       bool // all other services are gone
	absentIndex []proto.Zxid
	latest      proto.Zxid
	seen        uint64
	invalid     int
}

// newCatalog returns a catalog that has read the tree, and its updater.
func newCatalog(source Source, places []Place, log *zap.Logger) (*Catalog, *updater, error) {
	for _, p := range places {
		if !IsLayout(p.Layout) {
			return nil, nil, fmt.Errorf("%s: unknown layout", p)
		}
	}
	c := &Catalog{
		source:      source,
		log:         log,
		syncTimeout: defaultSyncTimeout,
		services:    map[string]*Service{},
		byLowerName: map[string][]string{},
		parents:     map[string]int{},
		updated:     make(chan struct{}),
		notifiers:   map[string]*notifier{},
	}
	u := newUpdater(c, places)
	u.reload()
	u.update()
	return c, u, nil
}

func (c *Catalog) publish(p update) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.absentIndex, c.latest, c.seen, c.invalid = p.absentIndex, p.latest, p.seen, p.invalid
	if p.reset {
		clear(c.services)
		clear(c.byLowerName)
		clear(c.parents)
		for name := range c.notifiers {
			c.wake(name)
		}
	}
	for _, s := range p.services {
		c.replace(s)
		c.wake(s.Name)
	}
	if len(p.services) > 0 || p.reset {
		c.names = nil
		c.wake(anyService)
	}
	close(c.updated)
	c.updated = make(chan struct{})
}

// replace replaces a service, or removes it. The caller holds c.mu.
func (c *Catalog) replace(s *Service) {
	_, known := c.services[s.Name]
	exists := slices.Contains(s.registered, true)
	if exists {
		c.services[s.Name] = s
	} else {
		delete(c.services, s.Name)
	}
	if known == exists {
		return
	}
	lower := strings.ToLower(s.Name)
	_, rest, dotted := strings.Cut(lower, ".")
	for ; dotted; _, rest, dotted = strings.Cut(rest, ".") {
		if exists {
			c.parents[rest]++
			continue
		}
		c.parents[rest]--
		if c.parents[rest] == 0 {
			delete(c.parents, rest)
		}
	}
	if exists {
		c.byLowerName[lower] = append(c.byLowerName[lower], s.Name)
		return
	}
	isOwn := func(name string) bool { return name == s.Name }
	left := slices.DeleteFunc(c.byLowerName[lower], isOwn)
	c.byLowerName[lower] = left
	if len(left) == 0 {
		delete(c.byLowerName, lower)
	}
}

// wake wakes the requests that wait for a change of a service. The caller holds c.mu.
func (c *Catalog) wake(name string) {
	if t := c.notifiers[strings.ToLower(name)]; t != nil {
		close(t.changed)
		t.changed = make(chan struct{})
	}
}

// subscription waits for changes of a service.
type subscription struct {
	c        *Catalog
	name     string
	notifier *notifier
}

// subscribe returns a subscription, which the caller must close. name can be anyService.
func (c *Catalog) subscribe(name string) subscription {
	name = strings.ToLower(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.notifiers[name]
	if t == nil {
		t = &notifier{changed: make(chan struct{})}
		c.notifiers[name] = t
	}
	t.waiting++
	return subscription{c, name, t}
}

// next returns a channel that is closed at the next change.
func (s subscription) next() <-chan struct{} {
	s.c.mu.RLock()
	defer s.c.mu.RUnlock()
	return s.notifier.changed
}

func (s subscription) close() {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.notifier.waiting--
	if s.notifier.waiting == 0 {
		delete(s.c.notifiers, s.name)
	}
}

// sync waits until the catalog contains all changes that clients of this server have seen. It
// gives up after syncTimeout, and the query then gets the previous state.
func (c *Catalog) sync(ctx context.Context) {
	want := c.source.Changes()
	var timeout <-chan time.Time
	for {
		c.mu.RLock()
		seen, updated := c.seen, c.updated
		c.mu.RUnlock()
		if seen >= want {
			return
		}
		if timeout == nil {
			timer := time.NewTimer(c.syncTimeout)
			defer timer.Stop()
			timeout = timer.C
		}
		select {
		case <-updated:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// isSynchronised reports whether the catalog contains a state that a leader has confirmed. An
// earlier one can be empty, or of any age.
func (c *Catalog) isSynchronised() bool {
	changes, ok := c.source.FirstSync()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return ok && c.seen >= changes
}

// service returns a service and its index. A service that does not exist has no instances, but it
// has an index. Case matters only if there are instances under exactly this name.
//
// The index is the zxid of the last change of the service's directory and its instances. In a place
// where the service has no directory, it is that of the last change of the directories above.
func (c *Catalog) service(name string) (*Service, proto.Zxid) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	var spellings []*Service
	var index proto.Zxid
	for _, other := range c.byLowerName[strings.ToLower(name)] {
		spellings = append(spellings, c.services[other])
		index = max(index, c.services[other].index)
	}
	s := c.services[name]
	if s == nil || len(s.all) == 0 {
		s = union(name, len(c.absentIndex), spellings)
	}
	for n, z := range c.absentIndex {
		if !s.registered[n] {
			index = max(index, z)
		}
	}
	return s, max(1, index)
}

// union returns the instances of services whose names differ only in case as one service.
func union(name string, places int, services []*Service) *Service {
	if len(services) == 1 {
		return services[0]
	}
	slices.SortFunc(services, func(a, b *Service) int { return strings.Compare(a.Name, b.Name) })
	var all []*Instance
	for _, s := range services {
		all = append(all, s.all...)
	}
	slices.SortStableFunc(all, (*Instance).compare)
	result := newService(name, places, all)
	for _, s := range services {
		for n, registered := range s.registered {
			result.registered[n] = result.registered[n] || registered
		}
	}
	return result
}

// servicesIgnoreCase returns the services whose names are equal to name except for case.
func (c *Catalog) servicesIgnoreCase(name string) []*Service {
	c.mu.RLock()
	defer c.mu.RUnlock()
	var found []*Service
	for _, n := range c.byLowerName[strings.ToLower(name)] {
		found = append(found, c.services[n])
	}
	return found
}

// isParent reports whether the name of a service ends with a dot and name, except for case.
func (c *Catalog) isParent(name string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.parents[strings.ToLower(name)] > 0
}

// all returns all services in the order of their names, and the index of the list.
func (c *Catalog) all() ([]*Service, proto.Zxid) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	list := slices.Collect(maps.Values(c.services))
	slices.SortFunc(list, func(a, b *Service) int { return strings.Compare(a.Name, b.Name) })
	return list, max(1, c.latest)
}

// list returns the names of all services, and the index of the list.
func (c *Catalog) list() (*nameList, proto.Zxid) {
	c.mu.RLock()
	names, index := c.names, max(1, c.latest)
	c.mu.RUnlock()
	if names != nil {
		return names, index
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.names == nil {
		c.names = &nameList{tags: make(map[string][]string, len(c.services))}
		for name, s := range c.services {
			if len(s.Instances) > 0 {
				c.names.tags[name] = s.tags()
			}
		}
	}
	return c.names, max(1, c.latest)
}

// allTags returns the sorted tags of all instances.
func allTags(instances []*Instance) []string {
	union := map[string]struct{}{}
	for _, i := range instances {
		for _, t := range i.Tags {
			union[t] = struct{}{}
		}
	}
	return slices.AppendSeq([]string{}, slices.Values(slices.Sorted(maps.Keys(union))))
}

// counts has the values for the metrics.
type counts struct {
	services, instances int
	invalid             int // registrations that cannot be read
}

func (c *Catalog) counts() counts {
	c.mu.RLock()
	defer c.mu.RUnlock()
	n := counts{invalid: c.invalid}
	for _, s := range c.services {
		if len(s.Instances) > 0 {
			n.services++
			n.instances += len(s.Instances)
		}
	}
	return n
}
