package conf

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/quorum"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

func TestPowerCutInActivate(t *testing.T) {
	const two = "server.1=a:1:2;2181\nserver.2=b:1:2\n"
	const three = two + "server.3=c:1:2\nversion=200000001"
	dir := t.TempDir()
	files := DynamicFiles{Static: dir + "/zoo.cfg", ID: 1}
	static := "dataDir=" + dir + "\ninitLimit=5\nsyncLimit=5\nreconfigEnabled=true\n" + two
	require.NoError(t, errors.Join(os.WriteFile(files.Static, []byte(static), 0o600),
		os.WriteFile(dir+"/myid", []byte("1"), 0o600),
		files.Activate(must.Get(quorum.ParseConfig(two))(t)), files.SaveSeen([]byte(three))))
	next := must.Get(quorum.ParseConfig(three))(t)
	powercut.Sweep(t, powercut.Command{
		Dir:     dir,
		Scratch: []string{"*.tmp"},
		Run:     func(func(string)) error { return files.Activate(next) },
		Check: func(s powercut.State) {
			q := must.Get(Load(Options{File: files.Static}))(t).Quorum
			if s.Done || q.LastSeen == nil { // the server must not forget the proposal
				require.Equal(t, next.String(), q.Config.String())
			}
			if s.Done {
				require.NoFileExists(t, files.Static+nextSuffix)
			}
		},
	})
}
