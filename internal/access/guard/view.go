package guard

import (
	"cmp"
	"context"
	"errors"
)

// View says what a report may show to a visitor about clients: their addresses, their identities,
// and the names of the data that they use. A report cannot apply ACLs to such names, because the
// nodes may be gone. So each field is nil if the visitor may see everything of that API, and the
// reason otherwise.
type View struct {
	Znodes error // the rule is that of a snapshot
	Keys   error // the rule is that of single keys, and the role root if etcd's users are enabled
	// Sessions is for the ids of open sessions, with which a client can take them over. It differs
	// from Znodes for a viewer, who must not be able to change anything.
	Sessions error
}

var (
	errNeedsRoot = errors.New("this needs the name and password of an etcd user with the role " +
		"root (--etcd-user)")
	errEtcdPort = errors.New("not available through the etcd API; use the AdminServer")
	// errNoViewer does not tell which names exist.
	errNoViewer = refuse("the password is wrong, or the user is not in zebu.admin.viewers " +
		"and does not have all permissions on /")
)

// View returns the view of a visitor of the AdminServer. A visitor without credentials has the
// scheme ip. It writes nothing to the audit log, and does not wait for a server that hangs.
func (g *Guard) View(ctx context.Context, v *Visit) View {
	if v.socketUser != "" {
		return View{}
	}
	// Only a visitor who could try a password at the etcd API gets it checked. The check is costly,
	// and its time tells whether the password is right.
	withoutUser := *v
	withoutUser.EtcdUser, withoutUser.EtcdPassword = "", ""
	f, err := g.inspectClients(ctx, &withoutUser)
	if err == nil && v.EtcdUser != "" && f.checkEtcdPorts(Keys) == nil {
		f, err = g.inspectClients(ctx, v)
	}
	if err != nil {
		return View{err, err, err}
	}
	view := View{Keys: f.checkRoot()}
	if r := Decide(Snapshot, f); r != nil {
		view.Znodes, view.Sessions = r, r
	}
	if r := Decide(Keys, f); r != nil {
		view.Keys = r
	}
	isUnknownPassword := v.Scheme == "digest" && f.AuthLevel <= Anonymous
	switch {
	case f.checkHost() != nil: // another web site must not learn whether a password is right
	case f.IsViewer:
		view.Znodes, view.Keys = nil, nil
	case f.HasViewers && isUnknownPassword && view.Znodes != nil:
		view.Znodes = errNoViewer
		if view.Keys != nil && v.EtcdUser == "" {
			view.Keys = errNoViewer
		}
	}
	return view
}

// ViewAtEtcdPort returns the view of a visitor whom a port of the etcd API has accepted.
func (g *Guard) ViewAtEtcdPort(ctx context.Context, v *Visit) View {
	f, err := g.inspectClients(ctx, v)
	if err == nil {
		err = f.checkRoot()
	}
	return View{Znodes: errEtcdPort, Keys: err, Sessions: errEtcdPort}
}

func (g *Guard) inspectClients(ctx context.Context, v *Visit) (*Facts, error) {
	own := *v // only Admit may give identities to the visit
	own.Scheme = cmp.Or(own.Scheme, "ip")
	f := g.factsOf(v)
	err := g.Inspect(ctx, Clients, &own, &f)
	return &f, err
}

func (f *Facts) checkRoot() error {
	if f.EtcdUsers && !f.EtcdRoot {
		return errNeedsRoot
	}
	return nil
}
