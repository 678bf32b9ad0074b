package admin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"zebu/internal/monitor/status"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/server/httpaccess"
	"zebu/server/internal/optional"
)

// defaultGuard returns the guard for options that have none. For a source that is not a server, its
// own methods decide alone.
func defaultGuard(o Options) *httpaccess.Guard {
	if s, ok := o.Report.Source.(optional.GuardSource); ok {
		g := s.NewGuard(nil)
		g.Names = slices.Concat(g.Names, o.Names)
		return g
	}
	inspect := func(_ context.Context, need httpaccess.Need, v *httpaccess.Visit, f *httpaccess.Facts) error {
		f.AuthLevel = authLevelAt(o.Report, v)
		if need == httpaccess.Reports || need == httpaccess.Diagnostics {
			f.AuthLevel = httpaccess.NamedSecret
		}
		return nil
	}
	return &httpaccess.Guard{Inspect: inspect, Names: o.Names}
}

func authLevelAt(report *status.Report, v *httpaccess.Visit) httpaccess.AuthLevel {
	var known, allowed bool
	subject, hasSubject := v.Subject()
	source, hasSubjects := report.Source.(status.SubjectAuthorizer)
	switch {
	case v.Scheme == "":
		return httpaccess.NoCredentials
	case v.Scheme != "x509":
		known, allowed = report.Allowed(v.Scheme, []byte(v.Data), v.Remote, proto.PermAll)
	case hasSubject && hasSubjects:
		known, allowed = true, source.SubjectAllowed(subject, proto.PermAll)
	}
	switch {
	case !known || v.Malformed:
		return httpaccess.BadCredentials
	case !allowed:
		return httpaccess.NoPermission
	}
	return httpaccess.NamedSecret
}

// newVisit returns the visit of a request. As in ZooKeeper, its credentials must have no spaces.
func newVisit(r *http.Request, op audit.Operation) *httpaccess.Visit {
	v := httpaccess.NewVisit(r, op)
	v.Malformed = v.Malformed || strings.Contains(v.Data, " ")
	return v
}

// refusalReply returns the reply for an error of the guard, which begins with ZooKeeper's text.
func refusalReply(err error) reply {
	out := reply{code: http.StatusForbidden, recorded: true}
	refusal, ok := errors.AsType[*httpaccess.Refusal](err)
	if !ok {
		out.code, out.err = http.StatusServiceUnavailable, err.Error()
		return out
	}
	out.err = "Not authorized"
	switch refusal.AuthLevel {
	case httpaccess.NoCredentials:
		out.code, out.err = http.StatusUnauthorized, "Auth info is missing for the command"
	case httpaccess.BadCredentials:
		out.code, out.err = http.StatusUnauthorized, "Not authenticated"
	}
	out.err += ": " + refusal.Text
	return out
}
