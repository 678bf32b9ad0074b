package connect

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
)

func TestLoginsContinueWithoutATicket(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("ZOOCFGDIR", dir)
	file := filepath.Join(dir, "jaas.conf")
	t.Setenv("CLIENT_JVMFLAGS", "-Djava.security.auth.login.config="+file+
		" -Djava.security.krb5.conf="+os.DevNull+" -Dzookeeper.server.principal=zookeeper/zk1")
	for cache, cause := range map[string]string{dir + "/none": "no such file", os.DevNull: "malformed"} {
		text := fmt.Appendf(nil, "Client { Krb5LoginModule required useTicketCache=true "+
			"ticketCache=%q; };", cache)
		require.NoError(t, os.WriteFile(file, text, 0o600))
		var warning string
		o := Options{Servers: []string{"127.0.0.1:1"}, Timeout: time.Minute}
		o.Warn = func(text string) { warning = text }
		target, err := o.Target()
		require.NoError(t, err)
		require.NotNil(t, target.Login, warning)
		for _, login := range []client.Login{target.Login, target.JobLogin} {
			warning = ""
			require.NoError(t, login(t.Context(), client.Peer{Host: "127.0.0.1"}, nil))
			assert.Regexp(t, "^continuing without SASL: .*"+cause+".*kinit", warning)
		}
	}
}
