package admin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"zebu/internal/access/guard"
	"zebu/internal/optional"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/status"
)

// defaultGuard returns the guard for options that have none. For a source that is not a server, its
// own methods decide alone.
func defaultGuard(o Options) *guard.Guard {
	if s, ok := o.Report.Source.(optional.GuardSource); ok {
		g := s.NewGuard(nil)
		g.Names = slices.Concat(g.Names, o.Names)
		return g
	}
	inspect := func(_ context.Context, need guard.Need, v *guard.Visit, f *guard.Facts) error {
		f.AuthLevel = authLevelAt(o.Report, v)
		if need == guard.Reports || need == guard.Diagnostics {
			f.AuthLevel = guard.NamedSecret
		}
		return nil
	}
	return &guard.Guard{Inspect: inspect, Names: o.Names}
}

func authLevelAt(report *status.Report, v *guard.Visit) guard.AuthLevel {
	var known, allowed bool
	subject, hasSubject := v.Subject()
	source, hasSubjects := report.Source.(status.SubjectAuthorizer)
	switch {
	case v.Scheme == "":
		return guard.NoCredentials
	case v.Scheme != "x509":
		known, allowed = report.Allowed(v.Scheme, []byte(v.Data), v.Remote, proto.PermAll)
	case hasSubject && hasSubjects:
		known, allowed = true, source.SubjectAllowed(subject, proto.PermAll)
	}
	switch {
	case !known || v.Malformed:
		return guard.BadCredentials
	case !allowed:
		return guard.NoPermission
	}
	return guard.NamedSecret
}

// newVisit returns the visit of a request. As in ZooKeeper, its credentials must have no spaces.
func newVisit(r *http.Request, op audit.Operation) *guard.Visit {
	v := guard.NewVisit(r, op)
	v.Malformed = v.Malformed || strings.Contains(v.Data, " ")
	return v
}

// refusalReply returns the reply for an error of the guard, which begins with ZooKeeper's text.
func refusalReply(err error) reply {
	out := reply{code: http.StatusForbidden, recorded: true}
	refusal, ok := errors.AsType[*guard.Refusal](err)
	if !ok {
		out.code, out.err = http.StatusServiceUnavailable, err.Error()
		return out
	}
	out.err = "Not authorized"
	switch refusal.AuthLevel {
	case guard.NoCredentials:
		out.code, out.err = http.StatusUnauthorized, "Auth info is missing for the command"
	case guard.BadCredentials:
		out.code, out.err = http.StatusUnauthorized, "Not authenticated"
	}
	out.err += ": " + refusal.Text
	return out
}
