package console

import (
	"crypto/sha1"
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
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
