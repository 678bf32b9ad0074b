package console

import (
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/must"
)

func TestSignInSaysWhatAPasswordOpens(t *testing.T) {
	f := start(t, withAuto, func(o *Options) {
		o.Config.Auth.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	})
	f.create("/mine", "", creatorACL...)
	address := proto.ID{Scheme: "ip", ID: "127.0.0.1"}
	f.create("/local", "", proto.ACL{Perms: proto.PermAll, ID: address})
	require.NoError(t, f.zk.AddAuth(t.Context(), "digest", []byte("hidden:pw")))
	f.create("/mine/child", "", creatorACL...)
	for user, perms := range map[string]int32{"same": proto.PermRead, "shown": proto.PermAll} {
		hash := sha1.Sum([]byte(user + ":pw"))
		id := proto.ID{Scheme: "digest", ID: user + ":" + base64.StdEncoding.EncodeToString(hash[:])}
		f.create("/"+user, "", proto.ACL{Perms: perms, ID: id}, proto.ACL{Perms: perms, ID: anyone})
	}
	for secret, role := range map[string]string{
		"super:test":     "administrator",
		"super:wrong":    "",
		"owner:sécret€":  "user",
		"owner:sécret€ ": "",
		"hidden:pw":      "",     // a client with this password could not find its znode
		"same:pw":        "",     // nor could it tell this one from a wrong one
		"shown:pw":       "user", // everybody can read its hash
	} {
		h := headers{"Authorization": "digest64 " + base64.StdEncoding.EncodeToString([]byte(secret))}
		f.want(h, "signin", nil, 200, `"role":"`+role+`"`)
	}
}

// The owner is named in an ACL, and has the certificate of a viewer.
func TestSignInNamesTheRoleOfTheChosenCredentials(t *testing.T) {
	f := start(t, func(o *Options) { o.Config.Admin.Viewers = []string{"x509:CN=oncall"} })
	f.create("/mine", "", creatorACL...)
	signIn := func(authorization string) string {
		subject := must.Get(asn1.Marshal(pkix.Name{CommonName: "oncall"}.ToRDNSequence()))(t)
		r := httptest.NewRequest("POST", "http://localhost/api/signin", strings.NewReader("{}"))
		r.Header.Set("Authorization", authorization)
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{RawSubject: subject}}}
		w := httptest.NewRecorder()
		New(f.Options).ServeHTTP(w, r)
		return w.Body.String()
	}
	owner := asOwner["Authorization"]
	assert.JSONEq(t, `{"role":"viewer","subject":"CN=oncall"}`, signIn("x509"))
	assert.JSONEq(t, `{"role":""}`, signIn("digest owner:wrong"))
	assert.JSONEq(t, `{"role":"user"}`, signIn(owner))
	must.Get(f.zk.SetACL(t.Context(), "/", creatorACL, -1))(t)
	assert.JSONEq(t, `{"role":"administrator"}`, signIn(owner))
}

func TestSignInHelpSaysWhyNoPasswordWorks(t *testing.T) {
	for digest, want := range map[string]string{
		"":                                   "has no password, because zoo.cfg lacks",
		"super:secret":                       "is not a hash, so no password can match it. Set it to",
		"super:D/InIHSb7yEEbrWz8b9l71RjZJU=": "{}",
	} {
		f := start(t, func(o *Options) { o.Config.Auth.SuperDigest = digest })
		f.want(nil, "signin/help", nil, 200, want)
	}
}
