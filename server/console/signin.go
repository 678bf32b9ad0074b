package console

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/conf"
	"zebu/proto"
	"zebu/server/httpaccess"
	"zebu/znode"
)

// withPlainDigest decodes the page's scheme digest64. HTTP would drop the spaces at the end of a
// password that is not encoded.
func withPlainDigest(r *http.Request) *http.Request {
	encoded, isEncoded := strings.CutPrefix(r.Header.Get("Authorization"), "digest64 ")
	if secret, err := base64.StdEncoding.DecodeString(encoded); isEncoded && err == nil {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "digest "+string(secret))
	}
	return r
}

// account is what a password or a certificate is good for.
type account struct {
	Subject string `json:"subject,omitempty"` // of the certificate
	// Role is administrator, viewer, user if an ACL names the identity, or empty.
	Role string `json:"role"`
}

// signIn describes the user's credentials. The server keeps nothing about a user.
func (c *console) signIn(r *request, _ *struct{}) (_ any, err error) {
	if r.view.Znodes != nil && c.authorize(r, readZnodes) != nil {
		return nil, r.view.Znodes
	}
	v := httpaccess.NewVisit(r.Request, "")
	var a account
	if v.Scheme == "x509" {
		a.Subject, _ = v.Subject()
	} else {
		v.TLS = nil // a viewer's certificate must not confirm a password
	}
	if a.Role, err = c.Guard.Role(r.ctx, v); err != nil || a.Role != "" {
		return a, err
	}
	// The scheme digest accepts every password, so only ACLs can confirm one. A client could find
	// the same ones, because the search omits the znodes that it cannot list.
	c.identify(r)
	sub, err := c.Server.Subtree("/", slices.DeleteFunc(r.ids, func(id proto.ID) bool {
		return id.Scheme != v.Scheme
	}))
	if err != nil {
		return nil, err
	}
	if isNamedInACL(sub) {
		a.Role = "user"
	}
	return a, nil
}

// signInHelp is what the page shows before the user signs in.
type signInHelp struct {
	// NoPassword says why no password of super can work. It is empty if one can.
	NoPassword string `json:"noPassword,omitempty"`
	// IsSuper is true if the browser has presented the certificate of the super user.
	IsSuper bool `json:"isSuper,omitempty"`
}

func (c *console) signInHelp(r *request, _ *struct{}) (any, error) {
	auth := &c.Config.Auth
	subject, hasSubject := httpaccess.NewVisit(r.Request, "").Subject()
	help := signInHelp{IsSuper: hasSubject && subject != "" && subject == auth.X509SuperUser}
	if problem := auth.SuperDigestProblem(); problem != "" {
		help.NoPassword = "The user super cannot sign in: " + conf.SuperDigestKey + " " + problem
	} else if auth.SuperDigest == "" {
		help.NoPassword = "The user super has no password, because zoo.cfg lacks " +
			conf.SuperDigestKey + ". " + auth.SuperDigestAdvice()
	}
	return help, nil
}

func isNamedInACL(sub *znode.Subtree) bool {
	for _, n := range sub.Descendants {
		if sub.Names(n) {
			return true
		}
	}
	return sub.Names(sub.Top())
}

// signInToEtcd returns a token.
func (c *console) signInToEtcd(r *request, in *struct{ User, Password string }) (any, error) {
	resp, err := pb.NewAuthClient(c.Etcd).Authenticate(r.ctx,
		&pb.AuthenticateRequest{Name: in.User, Password: in.Password})
	return resp.GetToken(), err
}
