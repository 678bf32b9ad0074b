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

	stop           context.CancelFunc
	instanceCaches []*ChildrenCache
	rulesOnce      sync.Once
	ruleCaches     []*cache

	changeMu   sync.Mutex       // held for a whole change, so that listeners get them in order
	registered []*Instance      // before the rules are applied
	rules      map[string]*Rule // by path

	mu           sync.Mutex
	list         []Instance
	decodeErrors map[string]error // by name of the node
}

// ErrNoInstance is returned by [Service.Pick] if no enabled instance is registered.
var ErrNoInstance = errors.New("recipes: no instance of the service")

// Discover returns the list of a service's instances and keeps it up to date. It waits until the
// list has been read once. The functions are called with every new list, one call at a time. They
// must not close the service.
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
		rules:        map[string]*Rule{},
		decodeErrors: map[string]error{},
	}
	running, stop := context.WithCancel(context.Background())
	s.stop = stop
	dirs := []string{r.layout.dir(r.base, service)}
	if r.layout == DubboServices && dubboDir(service) != service {
		// Providers with an older version of this package do not escape the name.
		dirs = append(dirs, path.Join(r.base, service, "providers"))
	}
	for _, dir := range dirs {
		c := NewChildrenCache(r.c, dir, func(c Change) { s.changeInstance(running, c) })
		s.instanceCaches = append(s.instanceCaches, c)
		if err := c.Ready(ctx); err != nil {
			s.Close()
			return nil, fmt.Errorf("discover %q: %w", service, err)
		}
	}
	return s, nil
}

// watchRules starts to follow Dubbo's rules, and waits until they have been read once.
func (s *Service) watchRules(ctx context.Context) {
	for _, dir := range RuleDirs(s.r.layout, s.r.base, s.name) {
		var wanted func(string) bool
		if strings.HasSuffix(dir, "/"+dubboConfigDir) {
			wanted = s.needsSharedRule
		}
		change := func(c Change) {
			if c.Node.Path != dir {
				s.changeRule(c)
			}
		}
		c := newPartialCache(s.r.c, dir, 1, wanted, []func(Change){change})
		s.ruleCaches = append(s.ruleCaches, c)
	}
	for _, c := range s.ruleCaches {
		_ = c.Ready(ctx) // rules that cannot be read have no effect
	}
}

// needsSharedRule reports whether a node of the configuration center can be about the service. Any
// application may provide an interface.
func (s *Service) needsSharedRule(name string) bool {
	kind := path.Ext(name)
	return ruleKey(strings.TrimSuffix(name, kind)).subject() == dubboDir(s.name) ||
		(s.r.layout == DubboServices && kind == ".tag-router")
}

// changeRule applies the change of a node that may be a rule.
func (s *Service) changeRule(c Change) {
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	rule, err := ParseRule(s.r.layout, c.Node.Path, c.Node.Data)
	s.recordError(c, err)
	delete(s.rules, c.Node.Path)
	if rule != nil && c.Type != Removed {
		s.rules[c.Node.Path] = rule
	}
	if list := s.choose(); !slices.EqualFunc(list, s.Instances(), sameChoice) {
		s.publish(list)
	}
}

// sameChoice reports whether rules have the same effect on two copies of an instance.
func sameChoice(a, b Instance) bool {
	return a.Disabled == b.Disabled && a.Weight == b.Weight && maps.Equal(a.Params, b.Params)
}

// changeInstance applies the change of a node in the directory of the service.
func (s *Service) changeInstance(ctx context.Context, c Change) {
	name := path.Base(c.Node.Path)
	if isVector(s.r.layout, name) {
		s.changeRule(c)
		return
	}
	i, err := ParseInstance(s.r.layout, s.name, name, c.Node.Data)
	if i.Protocol != "" {
		// Only Dubbo has directories of rules. They are read before its first instance is listed,
		// so that no list has an instance enabled by mistake.
		s.rulesOnce.Do(func() { s.watchRules(ctx) })
		if ctx.Err() != nil {
			return
		}
	}
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	s.recordError(c, err)
	at, there := slices.BinarySearchFunc(s.registered, name, func(i *Instance, name string) int {
		return strings.Compare(i.node, name)
	})
	if there {
		s.registered = slices.Delete(s.registered, at, at+1)
	}
	if c.Type != Removed && err == nil {
		s.registered = slices.Insert(s.registered, at, &i)
	}
	s.publish(s.choose())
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
	list := make([]Instance, len(s.registered))
	for n, i := range Choose(s.registered, slices.Collect(maps.Values(s.rules))) {
		list[n] = *i
	}
	return list
}

func (s *Service) publish(list []Instance) {
	s.mu.Lock()
	s.list = list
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
// with a [DubboTag] is picked only if params has that tag.
func (s *Service) PickMatching(
	b Balancer, key string, params map[string]string,
) (i Instance, done func(), err error) {
	from := slices.DeleteFunc(slices.Clone(s.Instances()), func(i Instance) bool {
		return i.Disabled || !i.hasParams(params) || i.tag() != params[DubboTag]
	})
	if len(from) == 0 {
		return Instance{}, func() {}, fmt.Errorf("%q: %w", s.name, ErrNoInstance)
	}
	i, done = b.Pick(from, key)
	return i, done, nil
}

// Close stops the updates. The list can still be used.
func (s *Service) Close() {
	s.stop()
	for _, c := range s.instanceCaches { // first, because they start the others
		c.Close()
	}
	for _, c := range s.ruleCaches {
		c.Close()
	}
}
