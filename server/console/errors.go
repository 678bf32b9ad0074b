package console

import (
	"context"
	"errors"
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"

	"zebu/proto"
	"zebu/server/httpaccess"
)

// failure is an error for the user.
type failure struct {
	code int
	Text string `json:"error"`
	// SignIn is "znode" or "etcd" if the page must ask for these credentials.
	SignIn string `json:"signIn,omitempty"`
}

func (f *failure) Error() string { return f.Text }

func fail(code int, text string) *failure { return &failure{code: code, Text: text} }

var (
	errSignIn     = &failure{http.StatusUnauthorized, "Sign in to see stored data.", "znode"}
	errEtcdSignIn = &failure{http.StatusUnauthorized, "Sign in as an etcd user to see keys.",
		"etcd"}
	errTokenExpired = &failure{http.StatusUnauthorized,
		"Your etcd sign-in has expired. Sign in again.", "etcd"}
	errSignInForClients = &failure{http.StatusForbidden, "Sign in to see the clients.", "znode"}
	errChanged          = fail(http.StatusConflict,
		"Another client modified it after you loaded it. Your change was not applied.")
	errNotServing = fail(http.StatusServiceUnavailable, "This server is not serving clients.")
)

// knownErrors contains the texts for errors that users cause in normal use.
var knownErrors = []struct {
	err error
	*failure
}{
	{proto.ErrNoNode, fail(http.StatusNotFound, "The znode or its parent does not exist.")},
	{proto.ErrNoAuth, &failure{http.StatusForbidden,
		"The ACL does not allow you to do this.", "znode"}},
	{proto.ErrNodeExists, fail(http.StatusConflict, "The znode already exists.")},
	{proto.ErrNotEmpty, fail(http.StatusConflict, "The znode has children. Delete them first.")},
	{proto.ErrInvalidACL, fail(http.StatusBadRequest,
		"Invalid ACL: an identity is malformed, or its scheme is not enabled.")},
	{proto.ErrBadVersion, errChanged},
	{rpctypes.ErrGRPCUserEmpty, errEtcdSignIn},
	{rpctypes.ErrGRPCInvalidAuthToken, errTokenExpired},
	{rpctypes.ErrGRPCAuthOldRevision, errTokenExpired},
	{rpctypes.ErrGRPCAuthFailed, fail(http.StatusUnauthorized,
		"Incorrect user name or password.")},
	{rpctypes.ErrGRPCPermissionDenied, &failure{http.StatusForbidden,
		"Your etcd roles do not allow this. If they cover only some keys, enter their prefix.",
		"etcd"}},
	{rpctypes.ErrGRPCCompacted, errCompacted},
	{context.DeadlineExceeded, fail(http.StatusGatewayTimeout,
		"The request timed out.")},
}

func toFailure(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if refusal, ok := errors.AsType[*httpaccess.Refusal](err); ok {
		return refusalFailure(refusal)
	}
	for _, e := range knownErrors {
		if errors.Is(err, e.err) {
			return e.failure
		}
	}
	if s, ok := status.FromError(err); ok {
		return fail(runtime.HTTPStatusFromCode(s.Code()), s.Message())
	}
	if _, ok := errors.AsType[proto.ErrCode](err); ok {
		return fail(http.StatusBadRequest, err.Error())
	}
	return fail(http.StatusServiceUnavailable, err.Error())
}

func refusalFailure(r *httpaccess.Refusal) *failure {
	switch r.AuthLevel {
	case httpaccess.NoCredentials:
		return errSignIn
	case httpaccess.BadCredentials:
		return fail(http.StatusUnauthorized, "Invalid credentials.")
	}
	return notAuthorized("Not authorized: ", r)
}

// notAuthorized explains a refusal, and lets the user try another identity.
func notAuthorized(preface string, r *httpaccess.Refusal) *failure {
	return &failure{http.StatusForbidden, preface + httpaccess.WithoutFlags(r.Text) + ".", "znode"}
}

func writeError(w http.ResponseWriter, err error) {
	f := toFailure(err)
	writeJSON(w, f.code, f)
}
