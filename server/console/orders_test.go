package console

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

func TestTrafficShowsLimitsOnlyToThoseWhoSeeClients(t *testing.T) {
	f := start(t, func(o *Options) { o.Config.Admin.Anonymous = conf.AnonymousAuto })
	must.Get(f.zk.SetACL(t.Context(), "/", creatorACL, -1))(t)
	f.want(asOwner, "order/limit", object{"identity": "flood", "requests": "5", "for": "1h"}, 200)
	f.want(asOwner, "traffic", object{"order": "load"}, 200, "flood")
	must.Get(f.zk.SetACL(t.Context(), "/", client.OpenACL(), -1))(t)
	f.want(byAddress, "traffic", object{"order": "load"}, 200, "!flood")
}

func TestOrdersNeedAnAdministratorOnThisSite(t *testing.T) {
	auditFile := filepath.Join(t.TempDir(), "audit")
	f := start(t, func(o *Options) {
		o.Config.Admin.Anonymous = conf.AnonymousDeny
		o.Config.Audit, o.Config.AuditFile.Path = true, auditFile
	})
	in := object{"identity": "flood", "requests": "5", "for": "1h"}
	f.want(asOwner, "order/limit", in, 403, `"signIn":"znode"`)
	must.Get(f.zk.SetACL(t.Context(), "/", creatorACL, -1))(t)
	otherSite := headers{"Authorization": asOwner["Authorization"], "Origin": "http://other.test"}
	for _, name := range []string{"order/check", "order/limit", "order/lift", "order/end"} {
		for _, h := range []headers{nil, byAddress, asGuest, otherSite} {
			f.want(h, name, in, 403)
		}
	}
	assert.Empty(t, f.Server.AdminActions().Limits)

	f.want(asOwner, "order/limit", nil, 400, "an address or an identity")
	f.want(asOwner, "order/end", object{"session": "0x7"}, 409)
	f.want(asOwner, "order/limit", in, 200)
	f.want(asOwner, "traffic", object{"order": "load"}, 200, `"flood","requestsPerSecond":5`)
	f.want(asOwner, "order/lift", in, 200)
	f.want(asOwner, "order/lift", in, 409, "has no rate limit")
	want := regexp.MustCompile("user=owner.*operation=setLimit.*flood.*result=success")
	wait.NoError(t, want.String(), func() error {
		if lines, _ := os.ReadFile(auditFile); !want.Match(lines) {
			return fmt.Errorf("the audit log has %q", lines)
		}
		return nil
	})
}
