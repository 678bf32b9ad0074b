package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/client/fourletter"
)

func TestOpenAdminServer(t *testing.T) {
	for _, tt := range []struct {
		mntr         string
		config, want bool
	}{
		{"zk_zebu_admin_open\t1\n", false, true},
		{"zk_zebu_admin_open\t0\n", true, false}, // its ACL of / is restricted
		{"zk_zebu_admin_open_locally\t1\n", false, true},
		{"zk_zebu_admin_open_locally\t0\n", false, false},
		{"", true, true},
		{"", false, false},
	} {
		var all findings
		server := &Server{metrics: fourletter.ParseMonitor(tt.mntr)}
		all.checkAdminServers(&State{Servers: []*Server{server}, ConfigAdminOpen: tt.config})
		assert.Equal(t, tt.want, len(all) == 1, "%+v: %v", tt, all)
	}
}
