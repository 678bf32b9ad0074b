package recipes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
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
	// Disabled instances are listed, but not picked. In the list of a [Service], it is true for
	// every instance that the consumers of its framework do not call; see [Choose].
	Disabled bool
	// Standby instances are picked only if there are no others. Dubbo says that with the weight 0,
	// and nerve with HAProxy's option "backup". Register writes it only in these two layouts.
	Standby bool
	// Weight is for balancers. 0 means 100, Dubbo's default. In Curator's layout it is "weight" in
	// the payload or in its metadata. A serverset's member has none.
	Weight int
	// Protocol is that of a Dubbo provider: "dubbo", "tri" and so on. For Register, "" means dubbo.
	Protocol string
	// Params are the parameters of Dubbo's URL, nerve's labels, the "shard" of a serverset, or the
	// "metadata" in Payload.
	Params map[string]string
	// Name is the name that nerve gives to the instance. Register writes the ID in its place.
	Name string

	node          string // name of the node from which it was read
	springWeight  bool   // Weight is on Spring's scale, whose default is 1
	isApplication bool   // Dubbo has registered it by application, not by interface
	switchedOff   bool   // Curator's "enabled" is false, which no rule of Dubbo undoes
}

// HostPort returns the instance's address for net.Dial. It has SSLPort only if there is no Port.
func (i Instance) HostPort() string { return joinHostPort(i.Address, cmp.Or(i.Port, i.SSLPort)) }

// maxWeight limits weights in [ConsistentHash], which needs memory in proportion to them.
const maxWeight = 1 << 20

func (i Instance) weight() int {
	if i.Weight <= 0 {
		return 100
	}
	return min(i.Weight, math.MaxInt32) // so that sums do not overflow
}

// RegistryLayout is the format of the nodes: [CuratorServices], [DubboServices],
// [ServersetServices] or [NerveServices].
type RegistryLayout interface {
	dir(base, service string) string
	encode(Instance) (name string, data []byte, err error)
	decode(name string, data []byte) (Instance, error)
}

// Registry lists the instances of services and their addresses. Each instance has an ephemeral
// node, in the layout of one of the frameworks that use ZooKeeper as their registry.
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
// the other layouts.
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
// instance is listed. It fails if the layout cannot store the instance's Weight or Params.
//
// If h has a Check, an instance whose check fails is removed from the list until a check succeeds.
// The first check runs before the instance is listed. If it fails, that is no error, but
// Register still reports [ErrProtectedParent]. Later failures to list the instance are logged.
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
	if err == nil {
		err = checkStored(r.layout, i, name, data)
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
		err = reg.register(ctx, data)
	} else {
		err = r.c.predictRefusal(ctx, reg.path)
	}
	if err != nil {
		stop()
		return nil, fmt.Errorf("register %q: %w", i.Service, err)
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
		return nil, r.c.closeErr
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
			err := reg.register(ctx, data)
			if err != nil && ctx.Err() == nil && !reg.r.c.isClosed() {
				reg.r.c.logger.Printf("recipes: cannot register %s, retrying: %v", reg.path, err)
			}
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
		return reg.r.c.closeErr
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
