package rejoin

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/must"
)

const (
	one      = "server.1=a:1:2:participant;0.0.0.0:2181\n"
	two      = "server.2=b:1:2:participant;0.0.0.0:2181\n"
	three    = "server.3=c:1:2:participant;0.0.0.0:2181\n"
	all      = one + two + three
	reconfig = "reconfigEnabled=true\n"
	dynamic  = reconfig + "dynamicConfigFile=zoo.cfg.dynamic.900\n"
)

func observer(line string) string { return strings.Replace(line, "participant", "observer", 1) }

// TestLines checks the configuration with which server 2 starts afterwards.
func TestLines(t *testing.T) {
	for name, c := range map[string]struct {
		static, dynamic, serving string
		want                     string // "" if the files stay
	}{
		"the same lines":          {static: all, serving: all},
		"the same dynamic lines":  {static: dynamic, dynamic: all, serving: all + "version=900"},
		"static after a recovery": {static: all, serving: one},
		"the original zoo.cfg":    {static: reconfig + all, serving: one + "version=a00"},
		"its own spelling":        {static: one + "server.2=0.0.0.0:1:2;2181\n" + three, serving: all},
		"static and alone":        {static: two, serving: all, want: all + "version=0"},
		"only observers survive": {
			static:  "standaloneEnabled=true\n" + observer(one) + observer(two) + three + "server.4=d:1:2\n",
			serving: one,
			want:    one + observer(two) + "version=0",
		},
		"an observer survives": {static: observer(one) + two + three, serving: one, want: one + two + "version=0"},
		"weight 0 survives": {
			static:  all + "group.1=1:2:3\nweight.1=0\n",
			serving: one,
			want:    one + two + "version=0",
		},
		"with a continued line":  {static: "server.2=b:1:2;\\\n 2181\n", serving: all, want: all + "version=0"},
		"another history":        {dynamic, two, all + "version=100", all + "version=100"},
		"dynamic after recovery": {dynamic, all, one + "version=a00", one + two + "version=0"},
		"a damaged dynamic file": {dynamic, "damaged", all + "version=100", all + "version=100"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			static := "dataDir=.\ninitLimit=5\nsyncLimit=5\n" + c.static
			if !strings.Contains(static, "standaloneEnabled") {
				static = "standaloneEnabled=false\n" + static
			}
			for file, text := range map[string]string{"zoo.cfg": static, "zoo.cfg.dynamic.900": c.dynamic, "myid": "2"} {
				require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
			}
			m := &member{Options: Options{ID: proto.NoServer}}
			m.Connect.Local.File = filepath.Join(dir, "zoo.cfg")
			require.NoError(t, m.load())
			m.ensemble.Config = must.Get(quorum.ParseConfig(c.serving))(t)
			lines := must.Get(m.wantedLines())(t)
			require.Equal(t, c.want != "", m.needsLines(lines))
			if c.want != "" {
				require.NoError(t, writeLines(m.cfg, lines))
				assert.Equal(t, c.want, must.Get(conf.Load(m.Connect.Local))(t).Quorum.Config.String())
			}
		})
	}
}

func TestClientURLs(t *testing.T) {
	assert.Equal(t, []string{"http://a:2379", "https://b:1", "https://[::1]:2379"},
		clientURLs("a,etcds://b:1/,[::1]", false))
}
