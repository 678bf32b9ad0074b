package transport

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/security/kerberos"
	"zebu/proto"
	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

// A ticket for the host that a hello names would let that host pass as any member.
func TestTicketIsForAHostInThePeersLine(t *testing.T) {
	level.NeedAll(t)
	kdc := kdctest.Start(t)
	own := kerberos.Principal{Name: "quorum", Host: "zk1", Realm: kdctest.Realm}
	profile := must.Get(kerberos.ReadProfile(kdc.Config))(t)
	login := must.Get(kerberos.NewLogin(profile, kdc.AddPrincipal(t, "quorum/zk1"), own))(t)
	defer login.Close()
	k := Kerberos{Login: login, PeerService: "quorum/_HOST", Members: &Members{}}
	k.Members.Set(configWithHosts("zk1", "zk2"), configWithHosts("zk1", "moved"))
	for _, c := range []struct {
		id           proto.ServerID
		dialed, want string
	}{
		{2, "moved", "moved"},
		{2, "other", "zk2"},
		{9, "other", "other"},
	} {
		// The KDC knows none of these, so the error names the service.
		assert.ErrorContains(t, k.dialed(&conn{host: c.dialed}, c.id), "ticket for quorum/"+c.want)
	}
}
