package admin

import (
	"errors"
	"net/http"
	"strings"

	"zebu/internal/security/audit"
	"zebu/server/httpaccess"
)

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
