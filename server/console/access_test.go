package console

import (
	"context"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/httpaccess"
	"zebu/test/harness/must"
)

var (
	readCalls = strings.Fields("znode/check znode/list znode/search znode/get znode/changes " +
		"etcd/check etcd/list etcd/get etcd/changes znode/history etcd/history")
	writeCalls = strings.Fields("znode/create znode/set znode/delete etcd/put etcd/delete " +
		"znode/acl znode/restore etcd/restore")
)

// withAuto replaces the value allow, which other tests use.
func withAuto(o *Options) {
	o.Config.Admin.Anonymous, o.Config.Admin.SuperOnly = conf.AnonymousAuto, true
}

func TestDataNeedsCredentials(t *testing.T) {
	f := start(t)
	must.Get(f.zk.SetACL(t.Context(), "/", append(creatorACL,
		proto.ACL{Perms: proto.PermRead, ID: client.OpenACL()[0].ID}), -1))(t)
	owner := asOwner["Authorization"]
	for _, name := range append(readCalls, writeCalls...) {
		f.want(nil, name, nil, 401, `"signIn":"znode"`)
		f.want(headers{"Authorization": "x509"}, name, nil, 401)
		f.want(byAddress, name, nil, 403, `"signIn":"znode"`, "!wrong")
		f.want(asGuest, name, nil, 403, "all permissions")
		f.want(headers{"Authorization": owner, "Origin": "http://other.test"}, name, nil, 403, "zoo.cfg")
		f.want(headers{"Authorization": owner, "Origin": "http://other.test", "Host": "other.test"},
			name, nil, 403, "zoo.cfg")
	}
	f.want(headers{"Authorization": owner, "Origin": f.web.URL}, "znode/check", nil, 200)
	f.want(asGuest, "overview", nil, 200, "standalone", "!diskFree")
	f.want(asOwner, "overview", nil, 200, "diskFree")
}

func TestSettingsThatLimitAccess(t *testing.T) {
	for reason, tt := range map[string]struct {
		adjust func(*Options)
		calls  []string
	}{
		"admin.snapshot.enabled": {
			func(o *Options) { o.Config.Admin.Snapshot = false }, append(readCalls, writeCalls...),
		},
		"admin.restore.enabled": {func(o *Options) { o.Config.Admin.Restore = false }, writeCalls},
		"client certificates": {
			func(o *Options) { o.Config.Etcd.CertFile, o.Config.Etcd.ClientCertAuth = "unused", true },
			[]string{"etcd/signin", "etcd/list"},
		},
		"must authenticate": {func(o *Options) {
			o.Config.Auth.Enforce, o.Config.Auth.EnforceSchemes = true, []string{"digest"}
		}, readCalls},
	} {
		t.Run(reason, func(t *testing.T) {
			f := start(t, withAuto, tt.adjust)
			for _, name := range tt.calls {
				f.want(headers{"Authorization": "ip"}, name, nil, 403, reason)
			}
			f.want(nil, "overview", nil, 200)
		})
	}
}

// TestConnectionProperties calls the handler with a certificate and another local address.
func TestConnectionProperties(t *testing.T) {
	f := start(t, func(o *Options) {
		withAuto(o)
		o.Config.Auth.X509SuperUser = "CN=admin"
	})
	must.Get(f.zk.SetACL(t.Context(), "/", creatorACL, -1))(t)
	for _, tt := range []struct{ name, call, want string }{
		{"other", "znode/create", "needs an administrator"},
		{"admin", "znode/create", "{}"},
		{"admin", "etcd/list", "does not listen at 192.0.2.2"},
	} {
		subject, _ := asn1.Marshal(pkix.Name{CommonName: tt.name}.ToRDNSequence())
		ctx := context.WithValue(t.Context(),
			http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2)})
		r := httptest.NewRequestWithContext(ctx,
			"POST", "/api/"+tt.call, strings.NewReader(`{"path":"/a"}`))
		r.Header.Set("Authorization", "x509")
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{RawSubject: subject}}}
		w := httptest.NewRecorder()
		New(f.Options).ServeHTTP(w, r)
		assert.Contains(t, w.Body.String(), tt.want, "%v", tt)
	}
}

func TestACLsApply(t *testing.T) {
	f := start(t)
	f.create("/private", "needle", creatorACL...)
	f.create("/private/child", "needle")
	f.create("/public", "needle")
	private := object{"path": "/private"}
	f.want(asGuest, "znode/list", object{"path": "/"}, 200,
		`"/private","denied":true,"children":0,"size":0`)
	f.want(asGuest, "znode/search", object{"text": "needle"}, 200, "/public", "!/private")
	f.want(asGuest, "znode/search", object{"text": "child"}, 200, "!/private")
	f.want(asOwner, "znode/search", object{"text": "needle"}, 200,
		`"/private"`, "/private/child")
	f.want(asOwner, "znode/get", private, 200, `"owner:x"`)
	private["mzxid"] = get[znodeDetails](f, asOwner, "znode/get", private).Mzxid
	for _, name := range []string{"znode/list", "znode/get", "znode/set"} {
		f.want(asGuest, name, private, 403, "ACL")
	}
	child := object{"path": "/private/new"}
	f.want(asGuest, "znode/create", child, 403)
	f.want(asOwner, "znode/create", child, 200)
	f.want(asGuest, "znode/get", child, 403)
	f.create("/unreadable", "", proto.ACL{Perms: proto.PermAll &^ proto.PermRead, ID: anyone})
	f.want(asGuest, "znode/list", object{"path": "/unreadable"}, 403)
}

// enableUsers adds the etcd user "reader", who may read the keys below app/.
func (f *fixture) enableUsers() {
	ctx, a := f.t.Context(), pb.NewAuthClient(f.Etcd)
	for _, name := range []string{"root", "reader"} {
		must.Get(a.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: "pw"}))(f.t)
		must.Get(a.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))(f.t)
		must.Get(a.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))(f.t)
	}
	must.Get(a.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{
		Name: "reader",
		Perm: &authpb.Permission{Key: []byte("app/"), RangeEnd: []byte("app0")},
	}))(f.t)
	must.Get(a.AuthEnable(ctx, &pb.AuthEnableRequest{}))(f.t)
}

func TestEtcdUsers(t *testing.T) {
	f := start(t)
	f.put("app/a", "1")
	f.want(headers{tokenHeader: "any"}, "etcd/list", nil, 401, `"signIn":"znode"`)
	f.enableUsers()
	f.want(asOwner, "etcd/list", nil, 401, `"signIn":"etcd"`)
	f.want(headers{tokenHeader: "any"}, "etcd/list", nil, 401, `"signIn":"etcd"`)
	f.want(nil, "etcd/signin", object{"user": "reader", "password": "no"}, 401, "Incorrect")
	reader := headers{
		tokenHeader: get[string](f, nil, "etcd/signin", object{"user": "reader", "password": "pw"}),
	}
	f.want(reader, "etcd/list", object{"prefix": []byte("app/")}, 200, "YXBwL2E=")
	f.want(reader, "etcd/list", nil, 403, "roles")
	f.want(reader, "etcd/changes", nil, 200, "roles", "!changes")
	f.want(reader, "etcd/put", object{"key": []byte("app/b")}, 403)
	f.want(reader, "znode/check", nil, 401)
}

func TestHistoryFailsIfTheVisitorCannotBeChecked(t *testing.T) {
	f := start(t)
	f.Guard.Inspect = func(context.Context, httpaccess.Need, *httpaccess.Visit,
		*httpaccess.Facts) error {
		return errNotServing
	}
	f.want(asOwner, "znode/history", named("/"), 503)
}

func TestOnlyCommandsMayUseAnyHostName(t *testing.T) {
	f := start(t)
	h := headers{"Host": "alias.example"}
	f.want(h, "overview", nil, 403)
	h[proto.CommandHeader] = "1"
	f.want(h, "overview", nil, 200)
	h["Origin"] = "http://alias.example"
	f.want(h, "overview", nil, 403)
}

func TestViewerSeesOnlyTrafficAndEvents(t *testing.T) {
	hash := sha1.Sum([]byte("oncall:pw"))
	f := start(t, func(o *Options) {
		o.Config.Admin.Anonymous = conf.AnonymousDeny
		o.Config.Admin.Viewers = []string{"digest:oncall:" + base64.StdEncoding.EncodeToString(hash[:])}
	})
	f.create("/private", "")
	f.put("/key", "")
	viewer, wrong := headers{"Authorization": "digest oncall:pw"}, headers{"Authorization": "digest oncall:x"}
	traffic, writers := object{"order": "load", "past": true}, object{"kind": "session"}
	noID := "!" + f.zk.SessionID().String()

	f.want(viewer, "signin", nil, 200, `"role":"viewer"`)
	f.want(viewer, "traffic", traffic, 200, "/private", "/key", noID)
	f.want(viewer, "events", writers, 200, "owner", noID)
	for _, name := range slices.Concat(readCalls, writeCalls, []string{"sessions", "session"}) {
		f.want(viewer, name, nil, 403)
	}
	for _, name := range []string{readCalls[0], "sessions"} {
		f.want(viewer, name, nil, 403, "Viewers can see only", "!wrong")
		f.want(wrong, name, nil, 403, "!Viewers can see only")
	}
	for need := httpaccess.Diagnostics; need <= httpaccess.Clients; need++ {
		local := netip.MustParseAddr("127.0.0.1")
		v := &httpaccess.Visit{Scheme: "digest", Data: "oncall:pw", Remote: local, Local: local}
		if need != httpaccess.KeysOfUser && f.Guard.Admit(t.Context(), need, v) == nil {
			t.Errorf("a viewer is admitted with the need %d, want a refusal", need)
		}
	}
	f.want(wrong, "signin", nil, 403, "password is wrong", "!is deny")
	f.want(wrong, "traffic", traffic, 403, "password is wrong", "!is deny")
	f.want(wrong, "events", writers, 200, "!owner")
	f.want(nil, "traffic", traffic, 403, "Sign in", "!wrong")
}

func TestSuperOnlyIgnoresTheRootACL(t *testing.T) {
	f := start(t, func(o *Options) {
		o.Config.Admin.Anonymous, o.Config.Admin.SuperOnly = conf.AnonymousDeny, true
		o.Config.Auth.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	})
	byIP := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "127.0.0.1"}}}
	open := []proto.ACL{{Perms: proto.PermAll, ID: anyone}}
	for _, acl := range [][]proto.ACL{open, slices.Concat(open, creatorACL), creatorACL, byIP} {
		must.Get(f.zk.SetACL(t.Context(), "/", acl, -1))(t)
		for _, route := range []string{"order/check", "znode/history", "etcd/list", "signin"} {
			f.want(asOwner, route, named("/"), 403, "as super")
			f.want(byAddress, route, named("/"), 403)
			f.want(headers{"Authorization": "digest super:guess"}, route, named("/"), 403)
			f.want(headers{"Authorization": "digest super:test"}, route, named("/"), 200)
		}
	}
	f.enableUsers()
	asRoot := headers{"Authorization": "ip", "Zebu-Etcd-User": "cm9vdDpwdw=="}
	f.want(asRoot, "znode/history", named("/"), 403)
}
