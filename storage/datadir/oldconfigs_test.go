package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/internal/sys/secondcopy"
	"zebu/quorum"
)

func TestOnlyEtcdMembersRemoveOldDynamicFiles(t *testing.T) {
	for etcdMember, want := range map[bool]string{true: "2 f next", false: "1 2 3 f next"} {
		cfg := conf.Default()
		cfg.DataDir, cfg.Etcd.Member, cfg.Quorum.ServerID = t.TempDir(), etcdMember, 1
		cfg.File = filepath.Join(cfg.DataDir, "members.cfg")
		recovery := filepath.Join(VersionDir(cfg.DataDir), "before-recovery.9")
		const line = "server.1=a:1:2:participant\nversion="
		f := NewConfigFiles(cfg, zaptest.NewLogger(t))
		err := errors.Join(os.WriteFile(cfg.File, nil, 0o600), os.MkdirAll(recovery, 0o700),
			f.SaveSeen([]byte(line+"10")))
		for _, version := range []int{1, 2, 3, 15} {
			c, _ := quorum.ParseConfig(fmt.Sprintf("%s%x", line, version))
			err = errors.Join(err, f.Activate(c))
			if version == 2 {
				err = errors.Join(err, os.Link(cfg.File, filepath.Join(recovery, "members.cfg")))
			}
		}
		// An earlier version has left this one, and a start removes it.
		err = errors.Join(err, secondcopy.Write(cfg.File+".dynamic.1", nil, 0o600))
		require.NoError(t, err)
		if names, _ := filepath.Glob(cfg.File + ".dynamic.3"); etcdMember && names != nil {
			t.Errorf("a change of members has left %v", names)
		}
		cfg.Quorum.Reconfig, cfg.Quorum.Config.Version = true, 15
		f.Repair(cfg)
		for _, prefix := range []string{"members.cfg.dynamic.", "copy.members.cfg.dynamic."} {
			names, _ := fs.Glob(os.DirFS(cfg.DataDir), prefix+"*")
			if got := strings.ReplaceAll(strings.Join(names, " "), prefix, ""); got != want {
				t.Errorf("etcd's flags %v: %s* are %q, expected %q", etcdMember, prefix, got, want)
			}
		}
	}
}
