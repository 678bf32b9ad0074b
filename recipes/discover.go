package recipes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
)

// Service is a local copy of the list of a service's instances. It is kept up to date, and sorted
// by the names of their nodes.
type Service struct {
	r         *Registry
	name      string
	listeners []func([]Instance)

	stop          context.CancelFunc
	instanceCache *cache
	rulesOnce     sync.Once
	ruleCaches    []*cache

	changeMu   sync.Mutex           // held for a whole change, so that listeners get them in order
	isLoaded   bool                 // the instances have been read once
	registered map[string]*Instance // by name of the node, before the rules are applied
	rules      map[string]*Rule     // by path

	mu           sync.Mutex
	list         []Instance
	pools        []pool           // of list
	decodeErrors map[string]error // by name of the node
}

// pool has the instances to pick from for some parameters.
type pool struct {
	params    map[string]string
	instances []Instance
}

// maxPools limits the pools of a service. When there are more, the oldest is dropped.
const maxPools = 64

// ErrNoInstance is returned by [Service.Pick] if no enabled instance is registered.
var ErrNoInstance = errors.New("recipes: no instance of the service")

// Discover returns the list of a service's instances and keeps it up to date. The functions are
// called with every new list, one call at a time. It may contain several changes. The functions
// must not close the service.
//
// Each list is complete: it has all instances that were registered at one moment. While new
// instances keep disappearing before their first read, the last list stays. Discover waits for the
// first list, or until ctx ends.
//
// The list follows the rules that operators have stored for the service; see [Rule]. Rules that the
// client may not read have no effect.
func (r *Registry) Discover(
	ctx context.Context, service string, onChange ...func([]Instance),
) (*Service, error) {
	s := &Service{
		r:            r,
		name:         service,
		listeners:    onChange,
		registered:   map[string]*Instance{},
		rules:        map[string]*Rule{},
		decodeErrors: map[string]error{},
	}
	running, stop := context.WithCancel(context.Background())
	s.stop = stop
	if r.layout == DubboServices {
		s.rulesOnce.Do(s.watchRules)
	}
	o := cacheOptions{depth: 1, onComplete: func(c []Change) { s.changeInstances(running, c) }}
	s.instanceCache = newCache(r.c, r.layout.dir(r.base, service), o)
	if err := s.instanceCache.Ready(ctx); err != nil {
		s.Close()
		return nil, fmt.Errorf("discover %q: %w", service, err)
	}
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	s.isLoaded = true
	s.publish(len(s.registered) > 0)
	return s, nil
}

// watchRules starts to follow Dubbo's rules.
func (s *Service) watchRules() {
	for _, dir := range RuleDirs(s.r.layout, s.r.base, s.name) {
		o := cacheOptions{depth: 1, onComplete: s.changeRules}
		if strings.HasSuffix(dir, "/"+dubboConfigDir) {
			o.wanted = s.needsSharedRule
		}
		s.ruleCaches = append(s.ruleCaches, newCache(s.r.c, dir, o))
	}
}

// needsSharedRule reports whether a node of the configuration center can be about the service. Any
// application may provide an interface.
func (s *Service) needsSharedRule(name string) bool {
	kind := path.Ext(name)
	return ruleKey(strings.TrimSuffix(name, kind)).subject() == dubboDir(s.name) ||
		(s.r.layout == DubboServices && kind == ".tag-router")
}

// changeRules applies the changes in a directory of rules.
func (s *Service) changeRules(changes []Change) {
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	for _, c := range changes {
		s.changeRule(c)
	}
	s.publish(false)
}

// changeRule applies the change of a node that may be a rule. The caller holds s.changeMu.
func (s *Service) changeRule(c Change) {
	rule, err := ParseRule(s.r.layout, c.Node.Path, c.Node.Data)
	s.recordError(c, err)
	delete(s.rules, c.Node.Path)
	if rule != nil && c.Type != Removed {
		s.rules[c.Node.Path] = rule
	}
}

// sameChoice reports whether rules have the same effect on two copies of an instance.
func sameChoice(a, b Instance) bool {
	return a.Disabled == b.Disabled && a.Weight == b.Weight && maps.Equal(a.Params, b.Params)
}

// changeInstances applies the changes in the directory of the service.
func (s *Service) changeInstances(ctx context.Context, changes []Change) {
	parsed := make([]outcome[Instance], len(changes))
	isDubbo := false
	for n, c := range changes {
		p := &parsed[n]
		p.value, p.err = ParseInstance(s.r.layout, s.name, path.Base(c.Node.Path), c.Node.Data)
		isDubbo = isDubbo || p.value.Protocol != ""
	}
	if isDubbo {
		// Only Dubbo has directories of rules. They are read before its first instance is listed,
		// so that no list has an instance enabled by mistake.
		s.rulesOnce.Do(s.watchRules)
		for _, c := range s.ruleCaches {
			_ = c.Ready(ctx) // rules that cannot be read have no effect
		}
		if ctx.Err() != nil {
			return
		}
	}
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	hasChanged := false
	for n, c := range changes {
		name := path.Base(c.Node.Path)
		if isVector(s.r.layout, name) {
			s.changeRule(c)
			continue
		}
		hasChanged = true
		s.recordError(c, parsed[n].err)
		delete(s.registered, name)
		if c.Type != Removed && parsed[n].err == nil {
			s.registered[name] = new(parsed[n].value) // a copy, so that parsed can be freed
		}
	}
	s.publish(hasChanged)
}

func (s *Service) recordError(c Change, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := path.Base(c.Node.Path)
	delete(s.decodeErrors, name)
	if err != nil && c.Type != Removed {
		s.decodeErrors[name] = fmt.Errorf("%s: %w", name, err)
	}
}

// choose returns a new list, because callers may still use the old one.
func (s *Service) choose() []Instance {
	sorted := slices.SortedFunc(maps.Values(s.registered), func(a, b *Instance) int {
		return strings.Compare(a.node, b.node)
	})
	list := make([]Instance, len(sorted))
	for n, i := range Choose(sorted, slices.Collect(maps.Values(s.rules))) {
		list[n] = *i
	}
	return list
}

// publish replaces the list if the instances have changed, or the effect of the rules. The caller
// holds s.changeMu.
func (s *Service) publish(hasChanged bool) {
	if !s.isLoaded {
		return
	}
	list := s.choose()
	if !hasChanged && slices.EqualFunc(list, s.Instances(), sameChoice) {
		return
	}
	s.mu.Lock()
	s.list, s.pools = list, nil
	s.mu.Unlock()
	for _, f := range s.listeners {
		f(list)
	}
}

// Instances returns the list. Do not modify it.
func (s *Service) Instances() []Instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list
}

// Unreadable returns the errors of nodes that describe no instance or rule, by node name.
func (s *Service) Unreadable() map[string]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.decodeErrors)
}

// Pick selects one of the enabled instances with a balancer. Call done when the instance is no
// longer used; balancers that count connections need that. key is for balancers that hash.
//
// It considers all versions and groups of a Dubbo service, but no instance that has a [DubboTag].
func (s *Service) Pick(b Balancer, key string) (i Instance, done func(), err error) {
	return s.PickMatching(b, key, nil)
}

// PickMatching is [Service.Pick] among the instances that have all of params, such as Dubbo's
// "version" and "group". The value "" selects the instances without that parameter. An instance
// with a [DubboTag] is picked only if params has that tag. Use one balancer per set of parameters,
// because a balancer keeps its position in only one list.
func (s *Service) PickMatching(
	b Balancer, key string, params map[string]string,
) (i Instance, done func(), err error) {
	from := s.matching(params)
	if len(from) == 0 {
		return Instance{}, func() {}, fmt.Errorf("%q: %w", s.name, ErrNoInstance)
	}
	i, done = b.Pick(from, key)
	return i, done, nil
}

// matching returns the enabled instances that have all of params.
func (s *Service) matching(params map[string]string) []Instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pools {
		if maps.Equal(p.params, params) {
			return p.instances
		}
	}
	isExcluded := func(i Instance) bool {
		return i.Disabled || !i.hasParams(params) || i.tag() != params[DubboTag]
	}
	from := s.list
	if slices.ContainsFunc(from, isExcluded) {
		from = slices.Clone(slices.DeleteFunc(slices.Clone(from), isExcluded)) // frees the rest
	}
	s.pools = append(s.pools[max(0, len(s.pools)+1-maxPools):], pool{maps.Clone(params), from})
	return from
}

// Close stops the updates. The list can still be used.
func (s *Service) Close() {
	s.stop()
	s.instanceCache.Close() // first, because it starts the others
	for _, c := range s.ruleCaches {
		c.Close()
	}
}
