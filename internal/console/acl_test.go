package console

import (
	"testing"

	"zebu/proto"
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
