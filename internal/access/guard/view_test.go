package guard

import (
	"context"
	"testing"
)

func TestPasswordIsCheckedOnlyForVisitorsOfTheEtcdAPI(t *testing.T) {
	for _, needsCertificate := range []bool{false, true} {
		checked := false
		g := Guard{Inspect: func(_ context.Context, _ Need, v *Visit, f *Facts) error {
			f.AuthLevel, f.EtcdUsers, f.EtcdRoot = Anonymous, true, v.EtcdPassword == "secret"
			f.EtcdPorts = []Port{{Addr: localhost, TLS: true, NeedsCertificate: needsCertificate}}
			checked = checked || v.EtcdPassword != ""
			return nil
		}}
		v := &Visit{Remote: localhost, Local: localhost, EtcdUser: "root", EtcdPassword: "secret"}
		view := g.View(t.Context(), v)
		if checked == needsCertificate || (view.Keys != nil) != needsCertificate {
			t.Errorf("certificate needed: %v; checked: %v; keys: %v; "+
				"want keys if it is needed, and else a check", needsCertificate, checked, view.Keys)
		}
	}
}
