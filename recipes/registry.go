package recipes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// Instance is a running instance of a service.
type Instance struct {
	Service string
	ID      string // unique within the service; if it is "", Register creates one
	Address string // host name or IP address
	Port    int    // 0 if there is none
	SSLPort int    // 0 if there is none; not in Dubbo's layout
	// Payload is JSON for the clients of the service; not in Dubbo's layout. For Java clients it
	// needs an "@class", unless its class is one of Java's own.
	Payload json.RawMessage
	// Registered is the time of the registration.
	Registered time.Time
	// Disabled instances are listed, but not picked.
	Disabled bool
	// Weight is for balancers. It comes from "weight" in a payload that is a JSON object, or from
	// Dubbo's parameters. 0 means 100, Dubbo's default. Register writes it only in Dubbo's layout.
	Weight int
	// Protocol and Params are the scheme ("dubbo", "tri" and so on; "" means dubbo) and the
	// parameters of Dubbo's URL.
	Protocol string
	Params   map[string]string

	node string // name of the node from which it was read
}

// HostPort returns the instance's address for net.Dial.
func (i Instance) HostPort() string { return joinHostPort(i.Address, i.Port) }

func (i Instance) weight() int {
	if i.Weight <= 0 {
		return 100
	}
	return i.Weight
}

// RegistryLayout is the format of the nodes: [CuratorServices] or [DubboServices].
type RegistryLayout interface {
	dir(base, service string) string
	encode(Instance) (name string, data []byte, err error)
	decode(service, name string, data []byte) (Instance, error)
}

// Registry lists the instances of services and their addresses. Each instance has an ephemeral
// node, in the layout of Curator's service discovery or of Dubbo's registry.
//
// An instance is listed while its process has a session and its health check succeeds. After a
// session has expired, the instance is registered again automatically. An instance may stay listed
// for up to the session timeout after its process has ended.
//
// Clients read a local copy of the list, which they can use while no server can be reached. An
// instance in it may therefore no longer exist; the client then tries another.
type Registry struct {
	c      *Client
	base   string
	layout RegistryLayout
}

// NewRegistry returns the registry at a base path: "/dubbo" for [DubboServices], any path for
// [CuratorServices].
func NewRegistry(c *Client, base string, layout RegistryLayout) *Registry {
	return &Registry{c, path.Clean(base), layout}
}

// Health is a health check for an instance; see [Registry.Register].
type Health struct {
	// Check returns nil if the instance can serve requests. It is called every Interval, with a
	// timeout of the same length.
	Check    func(context.Context) error
	Interval time.Duration // 0 means 10 s
}

// Registration is a registered instance.
type Registration struct {
	r    *Registry
	stop context.CancelFunc
	done chan struct{} // closed when there are no more health checks

	mu       sync.Mutex
	instance Instance
	path     string
	p        *ephemeralNode // nil while the instance is unhealthy
}

// Register lists an instance until it is unregistered or the client is closed. It returns when the
// instance is listed.
//
// If h has a Check, an instance whose check fails is removed from the list until a check succeeds.
// The first check runs before the instance is listed. If it fails, Register still returns nil.
func (r *Registry) Register(ctx context.Context, i Instance, h Health) (*Registration, error) {
	if i.ID == "" {
		i.ID = uuid()
	}
	if i.Registered.IsZero() {
		i.Registered = time.Now()
	}
	name, data, err := r.layout.encode(i)
	if err == nil && (i.Service == "" || strings.Contains(name, "/")) {
		err = errors.New("expected a service name, and an id without a slash")
	}
	if err != nil {
		return nil, fmt.Errorf("register %q: %w", i.Service, err)
	}
	reg := &Registration{
		r:        r,
		instance: i,
		path:     path.Join(r.layout.dir(r.base, i.Service), name),
		done:     make(chan struct{}),
	}
	running, stop := context.WithCancel(context.Background())
	reg.stop = stop
	if h.Check == nil || h.Check(ctx) == nil {
		if err := reg.register(ctx, data); err != nil {
			stop()
			return nil, fmt.Errorf("register %q: %w", i.Service, err)
		}
	}
	if h.Check == nil {
		close(reg.done)
		return reg, nil
	}
	if h.Interval <= 0 {
		h.Interval = 10 * time.Second
	}
	if !r.c.spawn(func() {
		defer close(reg.done)
		reg.runHealthChecks(running, h, data)
	}) {
		stop()
		return nil, ErrClosed
	}
	return reg, nil
}

func (reg *Registration) register(ctx context.Context, data []byte) error {
	p := reg.r.c.keepNode(reg.path, data)
	if err := p.awaitCreated(ctx); err != nil {
		return err
	}
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.p = p
	return nil
}

// runHealthChecks runs the health checks, and adds the instance to the list or removes it.
func (reg *Registration) runHealthChecks(ctx context.Context, h Health, data []byte) {
	tick := time.NewTicker(h.Interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		case <-reg.r.c.done:
			return
		}
		limited, cancel := context.WithTimeout(ctx, h.Interval)
		healthy := h.Check(limited) == nil
		cancel()
		reg.mu.Lock()
		p := reg.p
		reg.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			return
		case healthy && p == nil:
			_ = reg.register(ctx, data) // if it fails, the next check tries again
		case !healthy && p != nil:
			reg.mu.Lock()
			reg.p = nil
			reg.mu.Unlock()
			_ = p.close(ctx) // continues in the background
		}
	}
}

// Instance returns the registered instance, with its ID.
func (reg *Registration) Instance() Instance { return reg.instance }

// Unregister removes the instance from the list. If the context ends first, that happens in the
// background.
func (reg *Registration) Unregister(ctx context.Context) error {
	reg.stop()
	result := make(chan error, 1)
	if !reg.r.c.spawn(func() { result <- reg.removeNode(context.WithoutCancel(ctx)) }) {
		return ErrClosed
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return reg.r.c.contextError(ctx)
	}
}

// removeNode waits for the end of the health checks, and then deletes the instance's node.
func (reg *Registration) removeNode(ctx context.Context) error {
	if err := reg.r.c.await(ctx, reg.done); err != nil {
		return err
	}
	reg.mu.Lock()
	p := reg.p
	reg.p = nil
	reg.mu.Unlock()
	if p == nil {
		return nil
	}
	return p.close(ctx)
}

// Services returns the names of all services.
func (r *Registry) Services(ctx context.Context) ([]string, error) {
	names, err := r.c.children(ctx, r.base)
	slices.Sort(names)
	return names, err
}

// Service is a local copy of the list of a service's instances. It is kept up to date, and sorted
// by the names of their nodes.
type Service struct {
	r     *Registry
	name  string
	cache *ChildrenCache

	mu           sync.Mutex
	list         []Instance
	decodeErrors map[string]error // by name of the node
	listeners    []func([]Instance)
}

// ErrNoInstance is returned by [Service.Pick] if no enabled instance is registered.
var ErrNoInstance = errors.New("recipes: no instance of the service")

// Discover returns the list of a service's instances and keeps it up to date. It waits until the
// list has been read once. One goroutine calls the functions with every new list. They must not
// close the service.
func (r *Registry) Discover(
	ctx context.Context, service string, onChange ...func([]Instance),
) (*Service, error) {
	s := &Service{r: r, name: service, decodeErrors: map[string]error{}, listeners: onChange}
	s.cache = NewChildrenCache(r.c, r.layout.dir(r.base, service), s.applyChange)
	if err := s.cache.Ready(ctx); err != nil {
		s.cache.Close()
		return nil, fmt.Errorf("discover %q: %w", service, err)
	}
	return s, nil
}

// applyChange applies a change to the list.
func (s *Service) applyChange(c Change) {
	name := path.Base(c.Node.Path)
	i, err := s.r.layout.decode(s.name, name, c.Node.Data)
	s.mu.Lock()
	list := slices.Clone(s.list) // callers may still use the old list
	at, there := slices.BinarySearchFunc(list, name, func(i Instance, name string) int {
		return strings.Compare(i.node, name)
	})
	i.node = name
	delete(s.decodeErrors, name)
	switch {
	case there && (c.Type == Removed || err != nil):
		list = slices.Delete(list, at, at+1)
	case there:
		list[at] = i
	case c.Type != Removed && err == nil:
		list = slices.Insert(list, at, i)
	}
	if err != nil && c.Type != Removed {
		s.decodeErrors[name] = err
	}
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

// Unreadable returns the errors of nodes that do not describe an instance, by node name.
func (s *Service) Unreadable() map[string]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := make(map[string]error, len(s.decodeErrors))
	for name, err := range s.decodeErrors {
		m[name] = err
	}
	return m
}

// Pick selects one of the enabled instances with a balancer. Call done when the instance is no
// longer used; balancers that count connections need that. key is for balancers that hash.
func (s *Service) Pick(b Balancer, key string) (i Instance, done func(), err error) {
	from := slices.DeleteFunc(slices.Clone(s.Instances()), func(i Instance) bool {
		return i.Disabled
	})
	if len(from) == 0 {
		return Instance{}, func() {}, fmt.Errorf("%q: %w", s.name, ErrNoInstance)
	}
	i, done = b.Pick(from, key)
	return i, done, nil
}

// Close stops the updates. The list can still be used.
func (s *Service) Close() { s.cache.Close() }
