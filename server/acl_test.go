package server

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/server/httpaccess"
	"zebu/test/harness/zktest"
)

// TestNoEventsForUnreadableNodes checks that a client gets no events of nodes that it may
// not read, including deleted ones (CVE-2024-23944).
func TestNoEventsForUnreadableNodes(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	owner, otherUser, sameUser := newClient(t, s), newClient(t, s), newClient(t, s)
	owner.Auth("digest", "u:p")
	sameUser.Auth("digest", "u:p")
	owner.Must(1, proto.OpCreate, zktest.Create("/open", 0))
	for _, r := range []*zktest.Client{otherUser, sameUser} {
		r.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/open", Mode: proto.AddWatchRecursive})
		code, _ := r.Call(2, proto.OpExists, zktest.Read("/open/secret", true))
		require.Equal(t, proto.ErrNoNode, code)
	}
	owner.Must(2, proto.OpCreate, &proto.CreateRequest{Path: "/open/secret", ACL: zktest.OnlyFor(proto.PermAll)})
	owner.Must(3, proto.OpSetData, zktest.Set("/open/secret", nil))
	owner.Must(4, proto.OpCreate, &proto.CreateRequest{Path: "/open/secret/kid", ACL: zktest.OnlyFor(proto.PermAll)})
	owner.Must(5, proto.OpDelete, &proto.PathVersion{Path: "/open/secret/kid", Version: -1})
	owner.Must(6, proto.OpDelete, &proto.PathVersion{Path: "/open/secret", Version: -1})
	for r, want := range map[*zktest.Client]int{otherUser: 0, sameUser: 5} {
		r.Must(proto.XidPing, proto.OpPing, nil)
		if len(r.Events) != want {
			t.Errorf("%d events, want %d: %v", len(r.Events), want, r.Events)
		}
	}
}

// TestGetACLMasksDigests checks that getACL needs READ or ADMIN, and that only clients with ADMIN
// see the digests (CVE-2019-0201).
func TestGetACLMasksDigests(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	owner, other := newClient(t, s), newClient(t, s)
	owner.Auth("digest", "u:p")
	world := proto.ID{Scheme: "world", ID: "anyone"}
	for path, perms := range map[string]int32{"/none": proto.PermWrite, "/read": proto.PermRead, "/admin": proto.PermAdmin} {
		acl := append(zktest.OnlyFor(proto.PermAll), proto.ACL{Perms: perms, ID: world})
		owner.Must(1, proto.OpCreate, &proto.CreateRequest{Path: path, ACL: acl})
	}
	const digest = "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ="
	for path, want := range map[string]string{"/none": "", "/read": "u:x", "/admin": digest} {
		code, body := other.Call(1, proto.OpGetACL, &proto.PathRequest{Path: path})
		if want == "" {
			assert.Equal(t, proto.ErrNoAuth, code, path)
			assert.Empty(t, body, path)
			continue
		}
		d := proto.NewDecoder(body)
		var resp proto.GetACLResponse
		resp.Decode(&d)
		if d.Err() != nil || len(resp.ACL) != 2 || resp.ACL[0].ID.ID != want {
			t.Errorf("%s: %+v, want %s", path, resp.ACL, want)
		}
	}
}

// TestAllowedNeedsEveryPermission checks that an admin command with several permissions needs each
// of them (CVE-2025-58457).
func TestAllowedNeedsEveryPermission(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Auth.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	s, _ := startServer(t, cfg)
	owner := newClient(t, s)
	owner.Auth("digest", "super:test")
	guard, remote := s.NewGuard(nil), netip.MustParseAddr("10.1.2.3")
	for _, perms := range []int32{proto.PermAll, proto.PermAll &^ proto.PermAdmin, proto.PermRead, 0} {
		owner.Must(1, proto.OpSetACL, &proto.SetACLRequest{
			Path:    "/",
			Version: -1,
			ACL:     []proto.ACL{{Perms: perms, ID: proto.ID{Scheme: "ip", ID: "10.0.0.0/8"}}},
		})
		for _, tt := range []struct {
			scheme, auth             string
			from                     netip.Addr
			authenticated, permitted bool
		}{
			{"ip", "", remote, true, perms == proto.PermAll},
			{"ip", "", netip.MustParseAddr("11.1.2.3"), true, false},
			{"digest", "u:p", remote, true, false},
			{"digest", "super:test", remote, true, true},
			{"nonsense", "", remote, false, false},
		} {
			var f httpaccess.Facts
			v := &httpaccess.Visit{Scheme: tt.scheme, Data: tt.auth, Remote: tt.from}
			require.NoError(t, guard.Inspect(t.Context(), httpaccess.Administration, v, &f))
			authenticated := f.AuthLevel != httpaccess.BadCredentials
			permitted := f.AuthLevel > httpaccess.NoPermission
			if authenticated != tt.authenticated || permitted != tt.permitted {
				t.Errorf("perms %d, %s %q from %v: %t %t; want %t %t", perms, tt.scheme, tt.auth,
					tt.from, authenticated, permitted, tt.authenticated, tt.permitted)
			}
		}
	}
}
