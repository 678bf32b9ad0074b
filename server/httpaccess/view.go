package httpaccess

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
	Znodes error // nil for administrators and viewers
	Keys   error // nil for viewers, and for those who pass [AllKeys]
	// Sessions is for the ids of open sessions, from which ZooKeeper's passwords follow. It differs
	// from Znodes for a viewer, who must not be able to change anything.
	Sessions error
}

var (
	errEtcdPort = errors.New("not available through the etcd API; use the AdminServer")
	// errNoViewer does not tell which names exist.
	errNoViewer = refuse("the password is wrong, or the user is neither an administrator nor " +
		"in zebu.admin.viewers")
)

// View returns the view of a visitor of the AdminServer. A visitor without credentials has the
// scheme ip. It writes nothing to the audit log, and does not wait for a server that hangs.
func (g *Guard) View(ctx context.Context, v *Visit) View {
	if v.socketUser != "" {
		return View{}
	}
	own := *v // only Admit may give identities to the visit
	own.Scheme = cmp.Or(own.Scheme, "ip")
	f, err := g.inspect(ctx, Clients, &own)
	if err != nil {
		return View{err, err, err}
	}
	var view View
	if r := Decide(Administration, f); r != nil {
		view.Znodes, view.Sessions = r, r
	}
	if r := Decide(AllKeys, f); r != nil {
		view.Keys = r
	}
	isUnknownPassword := f.HasViewers && v.Scheme == "digest" && view.Znodes != nil
	switch {
	case f.checkHost() != nil: // another web site must not learn whether a password is right
	case f.IsViewer:
		view.Znodes, view.Keys = nil, nil
	case isUnknownPassword:
		view.Znodes = errNoViewer
		if view.Keys != nil && v.EtcdUser == "" {
			view.Keys = errNoViewer
		}
	}
	return view
}

// Role returns "administrator" or "viewer" if the visitor's credentials make it one, and otherwise
// "". What anonymous visitors may do does not count. It is not for deciding about access.
func (g *Guard) Role(ctx context.Context, v *Visit) (string, error) {
	own := *v
	f, err := g.inspect(ctx, Clients, &own)
	switch {
	case err != nil:
		return "", err
	case f.isAdministrator():
		return "administrator", nil
	case f.IsViewer:
		return "viewer", nil
	}
	return "", nil
}

// ViewAtEtcdPort returns the view of a visitor whom a port of the etcd API has accepted.
func (g *Guard) ViewAtEtcdPort(ctx context.Context, v *Visit) View {
	own := *v
	f, err := g.factsOf(ctx, Clients, &own)
	if r := f.checkRoot(); err == nil && r != nil {
		err = r
	}
	return View{Znodes: errEtcdPort, Keys: err, Sessions: errEtcdPort}
}
