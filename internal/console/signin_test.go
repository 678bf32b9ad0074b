package console

import (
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
	for secret, role := range map[string]string{
		"super:test":     "administrator",
		"super:wrong":    "",
		"owner:sécret€":  "user",
		"owner:sécret€ ": "",
		"hidden:pw":      "", // a client with this password could not find its znode
	} {
		h := headers{"Authorization": "digest64 " + base64.StdEncoding.EncodeToString([]byte(secret))}
		f.want(h, "signin", nil, 200, `"role":"`+role+`"`)
	}
}
