package discovery

import (
	"context"
	"slices"
	"strings"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/znode"
)

// maxReads is the number of znodes that are read while the state lock is held. Reading them takes
// less time than applying as many transactions.
const maxReads = 128

// maxLogged is the number of invalid registrations whose paths are remembered, so that each is
// logged once.
const maxLogged = 1024

// updater keeps a catalog up to date. One goroutine uses it.
type updater struct {
	c      *Catalog
	places []*place
	// queue has the paths to read. When it is empty after a call of read, the entries are the state
	// of the tree during that call.
	queue []string
	// serviceDirs has the directories of each service, and changed the services to publish.
	serviceDirs map[string][]serviceDir
	changed     map[string]struct{}
	latest      proto.Zxid // index of the list of services
	seen        uint64     // number of changes that the entries contain
	reset       bool       // everything that has been published may be wrong

	invalid int
	logged  map[string]struct{} // invalid registrations in the log
}

// serviceDir is a directory with instances of a service.
type serviceDir struct {
	place *place
	dir   *entry
}

func newUpdater(c *Catalog, places []Place) *updater {
	u := &updater{
		c:           c,
		serviceDirs: map[string][]serviceDir{},
		changed:     map[string]struct{}{},
		logged:      map[string]struct{}{},
	}
	for n, p := range places {
		u.places = append(u.places, &place{Place: p, layout: layouts[p.Layout], number: n})
	}
	return u
}

// run updates the catalog after each change, until ctx ends.
func (u *updater) run(ctx context.Context) {
	for {
		select {
		case <-u.c.source.Changed():
			u.update()
		case <-ctx.Done():
			return
		}
	}
}

// update reads everything that has changed, and publishes it when it is consistent.
func (u *updater) update() {
	for {
		for _, r := range u.read() {
			u.apply(&r)
		}
		if len(u.queue) == 0 {
			break
		}
	}
	u.publish()
}

// read reads znodes of the queue under the state lock.
func (u *updater) read() (nodes []nodeState) {
	u.c.source.Read(func(t *znode.Tree, changed map[string]struct{}, all bool) {
		u.seen = u.c.source.Changes()
		if all {
			u.reload()
		}
		for path := range changed {
			u.queue = append(u.queue, path)
		}
		left := maxReads
		for left > 0 && len(u.queue) > 0 {
			path := u.queue[len(u.queue)-1]
			u.queue = u.queue[:len(u.queue)-1]
			for _, p := range u.places {
				elems, covered := p.relativePath(path)
				if !covered {
					continue
				}
				left--
				if r, ok := p.read(t, elems); ok {
					nodes = append(nodes, r)
				}
			}
		}
	})
	return nodes
}

// reload forgets all entries and reads the places from the beginning.
func (u *updater) reload() {
	u.queue, u.latest, u.invalid, u.reset = u.queue[:0], 0, 0, true
	clear(u.serviceDirs)
	clear(u.changed)
	for _, p := range u.places {
		p.root, p.absentIndex = nil, 0
		u.queue = append(u.queue, p.Path)
	}
}

// apply changes the entries to what has been read.
func (u *updater) apply(r *nodeState) {
	p := r.place
	var parent *entry
	if n := len(r.elems); n > 0 {
		parent = p.find(r.elems[:n-1])
		if parent == nil {
			return
		}
	}
	e := p.find(r.elems)
	if !r.found {
		if parent == nil {
			p.absentIndex, u.latest = max(p.absentIndex, r.pzxid), max(u.latest, r.pzxid)
		}
		if e != nil {
			u.remove(p, parent, r.elems, e)
			u.markRuleUsers(p, r.elems)
		}
		return
	}
	if e == nil {
		e = &entry{role: p.layout.role(p.Path, r.elems)}
		if parent == nil {
			p.root = e
		} else {
			parent.children[r.elems[len(r.elems)-1]] = e
		}
	}
	if e.directory() {
		u.applyDirectory(p, r, e)
	}
	if e.instance {
		u.applyInstance(r, parent, e)
	}
	if e.rule {
		u.applyRule(r, parent, e)
	}
	if parent != nil {
		u.markRuleUsers(p, r.elems)
	}
}

// applyDirectory updates the indexes, and queues the children of a directory that was not known.
func (u *updater) applyDirectory(p *place, r *nodeState, e *entry) {
	u.advanceIndex(e, r.pzxid)
	if e.services {
		p.absentIndex = max(p.absentIndex, r.pzxid)
	}
	if isServiceDir := e.service != "" && !r.isLeaf(e.role); isServiceDir && !e.registered {
		e.registered = true
		u.serviceDirs[e.service] = append(u.serviceDirs[e.service], serviceDir{p, e})
		u.changed[e.service] = struct{}{}
	} else if !isServiceDir {
		u.unregister(e)
	}
	if e.children != nil {
		return
	}
	e.children = map[string]*entry{}
	dir := p.Path + "/"
	for _, name := range r.elems {
		dir += name + "/"
	}
	d := proto.NewDecoder(r.children)
	for range d.Int32() {
		u.queue = append(u.queue, dir+d.Str())
	}
}

func (u *updater) applyInstance(r *nodeState, parent, e *entry) {
	instance, err := r.decode(e.role, parent)
	u.setInvalid(e, err != nil)
	if err != nil {
		u.logInvalid(r, err)
	}
	u.advanceIndex(parent, r.mzxid)
	if instance != nil || e.current != nil {
		parent.replaceInstance(e.current, instance)
		e.current = instance
		u.changed[parent.service] = struct{}{}
	}
}

// advanceIndex raises the index of a directory to z, and marks its service as changed.
func (u *updater) advanceIndex(dir *entry, z proto.Zxid) {
	if z <= dir.index {
		return
	}
	dir.index, u.latest = z, max(u.latest, z)
	if dir.service != "" {
		u.changed[dir.service] = struct{}{}
	}
}

func (u *updater) setInvalid(e *entry, invalid bool) {
	if e.invalid == invalid {
		return
	}
	e.invalid = invalid
	if invalid {
		u.invalid++
	} else {
		u.invalid--
	}
}

// logInvalid logs why a registration is not shown, once for each path.
func (u *updater) logInvalid(r *nodeState, err error) {
	path := r.place.Path + "/" + strings.Join(r.elems, "/")
	if _, done := u.logged[path]; done || len(u.logged) >= maxLogged {
		return
	}
	u.logged[path] = struct{}{}
	u.c.log.Warn("ignoring an unreadable registration",
		zap.String("path", path), zap.String("layout", r.place.Layout), zap.Error(err))
}

// remove removes an entry and everything below it.
func (u *updater) remove(p *place, parent *entry, elems []string, e *entry) {
	if parent == nil {
		p.root = nil
	} else {
		delete(parent.children, elems[len(elems)-1])
		u.setRule(parent, elems[len(elems)-1], nil)
		if e.current != nil {
			parent.replaceInstance(e.current, nil)
			u.changed[parent.service] = struct{}{}
		}
	}
	u.unregisterTree(e)
}

// unregisterTree removes the directories at and below an entry from serviceDirs.
func (u *updater) unregisterTree(e *entry) {
	u.setInvalid(e, false)
	for _, child := range e.children {
		u.unregisterTree(child)
	}
	u.unregister(e)
}

// unregister removes a directory from serviceDirs.
func (u *updater) unregister(e *entry) {
	if !e.registered {
		return
	}
	e.registered = false
	isOwn := func(m serviceDir) bool { return m.dir == e }
	left := slices.DeleteFunc(u.serviceDirs[e.service], isOwn)
	u.serviceDirs[e.service] = left
	if len(left) == 0 {
		delete(u.serviceDirs, e.service)
	}
	u.changed[e.service] = struct{}{}
}

// publish puts the changed services into the catalog.
func (u *updater) publish() {
	services := make([]*Service, 0, len(u.changed))
	for name := range u.changed {
		services = append(services, u.service(name))
	}
	clear(u.changed)
	absentIndex := make([]proto.Zxid, len(u.places))
	for n, p := range u.places {
		absentIndex[n] = p.absentIndex
	}
	u.c.publish(update{services, u.reset, absentIndex, u.latest, u.seen, u.invalid})
	u.reset = false
}

// service returns a service as it is in the tree now. Without directories it is gone.
func (u *updater) service(name string) *Service {
	var all []*Instance
	var index proto.Zxid
	dirs := u.serviceDirs[name]
	for _, d := range dirs {
		instances, changed := u.choose(d)
		all, index = append(all, instances...), max(index, changed)
	}
	if len(dirs) > 1 {
		slices.SortStableFunc(all, (*Instance).compare)
	}
	s := newService(name, len(u.places), all)
	s.index = index
	for _, d := range dirs {
		s.registered[d.place.number] = true
	}
	return s
}
