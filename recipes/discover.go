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

	"github.com/go-zookeeper/zk"
)

// Service is a local copy of the list of a service's instances. It is kept up to date, and sorted
// by the names of their nodes.
type Service struct {
	r         *Registry
	name      string
	caches    []*ChildrenCache
	listeners []func([]Instance)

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
	if err := s.start(ctx); err != nil {
		s.Close()
		return nil, fmt.Errorf("discover %q: %w", service, err)
	}
	return s, nil
}

// start reads the rules before the instances, so that no list has an instance enabled by mistake.
func (s *Service) start(ctx context.Context) error {
	for _, dir := range RuleDirs(s.r.layout, s.r.base, s.name) {
		s.caches = append(s.caches, NewChildrenCache(s.r.c, dir, s.changeRule))
	}
	for _, c := range s.caches {
		if err := c.Ready(ctx); err != nil && !errors.Is(err, zk.ErrNoAuth) {
			return err
		}
	}
	c := NewChildrenCache(s.r.c, s.r.layout.dir(s.r.base, s.name), s.changeInstance)
	s.caches = append(s.caches, c)
	return c.Ready(ctx)
}

// changeRule applies the change of a node that may be a rule.
func (s *Service) changeRule(c Change) {
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	rule, err := ParseRule(s.r.layout, path.Base(c.Node.Path), c.Node.Data)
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
func (s *Service) changeInstance(c Change) {
	name := path.Base(c.Node.Path)
	if IsRule(s.r.layout, name) {
		s.changeRule(c)
		return
	}
	s.changeMu.Lock()
	defer s.changeMu.Unlock()
	i, err := ParseInstance(s.r.layout, s.name, name, c.Node.Data)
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
		return i.Disabled || !i.hasParams(params) || i.Params[DubboTag] != params[DubboTag]
	})
	if len(from) == 0 {
		return Instance{}, func() {}, fmt.Errorf("%q: %w", s.name, ErrNoInstance)
	}
	i, done = b.Pick(from, key)
	return i, done, nil
}

// Close stops the updates. The list can still be used.
func (s *Service) Close() {
	for _, c := range s.caches {
		c.Close()
	}
}
