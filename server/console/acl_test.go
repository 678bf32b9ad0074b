package console

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/test/harness/must"
)

var anyone = proto.ID{Scheme: "world", ID: "anyone"}

func TestEditACL(t *testing.T) {
	f := start(t)
	f.create("/a", "secret", creatorACL...)
	path := object{"path": "/a"}
	czxid := get[znodeDetails](f, asOwner, "znode/get", path).Czxid
	edit := func(preview bool, acl ...object) object {
		return object{"path": "/a", "czxid": czxid, "acl": acl, "preview": preview}
	}
	owner := object{"keep": 0, "perms": proto.PermAll}
	guest := object{"scheme": "digest", "id": "guest", "password": "guest", "perms": proto.PermRead}

	f.want(asOwner, "znode/acl", edit(true, guest), 200, `"lost":31`)
	f.want(asOwner, "znode/acl", edit(true, owner, guest), 200, `"lost":0`)
	f.want(asGuest, "znode/acl", edit(false, guest), 403, "ACL")
	f.want(asOwner, "znode/acl", edit(false), 400, "entries")
	f.want(asOwner, "znode/acl", edit(false, object{"keep": 1}), 409)
	f.want(asOwner, "znode/acl", edit(false, object{"scheme": "ip", "id": "x"}), 400, "Invalid ACL")
	f.want(asOwner, "znode/acl", edit(false, object{"scheme": "digest", "id": "x"}), 400, "password")
	f.want(asGuest, "znode/get", path, 403)

	f.want(asOwner, "znode/acl", edit(false, owner, guest), 200)
	f.want(asGuest, "znode/get", path, 200)
	f.wantData("/a", "secret")
	f.want(asOwner, "znode/acl", edit(false, owner), 409, "Another client")
}

// The console reads the tree itself, so it must ask for the same permissions as a client port.
func TestEachCallNeedsItsPermission(t *testing.T) {
	f := start(t)
	session := object{"id": f.zk.SessionID().String()}
	for missing := proto.PermRead; missing <= proto.PermAdmin; missing <<= 1 {
		path := fmt.Sprintf("/without%02d", missing)
		f.create(path, "", creatorACL[0], proto.ACL{Perms: proto.PermAll &^ missing, ID: anyone})
		_, _, err := f.zk.Children(t.Context(), path, true)
		require.NoError(t, err)
		czxid := get[znodeDetails](f, asOwner, "znode/get", object{"path": path}).Czxid
		preview := object{"path": path, "czxid": czxid, "acl": []object{{"keep": 0}}, "preview": true}

		if missing == proto.PermRead {
			f.want(asGuest, "znode/get", object{"path": path}, 403)
			f.want(asGuest, "session", session, 200, "!"+path)
		} else {
			f.want(asGuest, "znode/get", object{"path": path}, 200)
			f.want(asGuest, "session", session, 200, path)
		}
		if missing == proto.PermAdmin {
			f.want(asGuest, "znode/acl", preview, 403)
		} else {
			f.want(asGuest, "znode/acl", preview, 200, fmt.Sprintf(`"lost":%d,`, proto.PermAll&^missing))
		}
	}
	f.want(asOwner, "session", session, 200, "(owner)")
	otherSite := headers{"Origin": "http://other.test"}
	f.want(otherSite, "session", session, 200, "!(owner)")
	f.want(otherSite, "sessions", object{}, 200, "Only this server's clients")
}

// A user who removes their name from the ACL of / can be locked out as anonymous.
func TestPreviewWarnsOfLosingTheName(t *testing.T) {
	f := start(t)
	open := object{"scheme": "world", "id": "anyone", "perms": proto.PermAll}
	preview := func(version int, acl ...object) object {
		return object{"path": "/", "czxid": "0x0", "aclVersion": version, "acl": acl, "preview": true}
	}
	f.want(asOwner, "znode/acl", preview(0, open), 200, `"unnamed":false`)
	must.Get(f.zk.SetACL(t.Context(), "/", creatorACL, -1))(t)
	f.want(asOwner, "znode/acl", preview(1, open), 200, `"unnamed":true`)
	owner := object{"keep": 0, "perms": proto.PermAll}
	f.want(asOwner, "znode/acl", preview(1, open, owner), 200, `"unnamed":false`)
}

func TestEditInherit(t *testing.T) {
	f := start(t)
	f.create("/a", "", creatorACL...)
	czxid := get[znodeDetails](f, asOwner, "znode/get", object{"path": "/a"}).Czxid
	edit := func(acl ...object) object { return object{"path": "/a", "czxid": czxid, "acl": acl} }
	marker := object{"scheme": "ip", "id": proto.InheritMarker.ID.ID, "perms": proto.PermWrite}
	f.want(asOwner, "znode/acl", edit(marker), 400, "alone")
	f.want(asOwner, "znode/acl", edit(object{"keep": 0, "perms": proto.PermAll}, marker), 200)
	f.create("/a/b", "", proto.ACL{Perms: proto.PermAll, ID: anyone})
	f.want(asGuest, "znode/get", object{"path": "/a/b"}, 403)
}

func TestInheritIsNotAddedWithOlderVoter(t *testing.T) {
	members := &memberinfo.Roster{Members: []memberinfo.Member{{ID: 1}, {ID: 2, Older: true}}}
	marked := []proto.ACL{creatorACL[0], proto.InheritMarker}
	assert.ErrorContains(t, checkInherit(creatorACL, marked, members), "server 2")
	assert.NoError(t, checkInherit(marked, marked, members))
	assert.NoError(t, checkInherit(creatorACL, creatorACL, members))
}
