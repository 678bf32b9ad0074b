package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"zebu/internal/sys/secondcopy"
	"zebu/proto"
)

// removeOld removes the dynamic files before the active version, which must be durable. Those that
// are needed to undo a recovery stay.
func (f *ConfigFiles) removeOld(active proto.Zxid) {
	if f.keepsOld {
		return
	}
	dir, static := filepath.Split(f.configured.Static)
	prefix, needed := static+".dynamic.", dynamicFilesBeforeRecoveries(dir, static)
	names, _ := fs.Glob(os.DirFS(dir), prefix+"*")
	for _, name := range names {
		version, err := strconv.ParseInt(strings.TrimPrefix(name, prefix), 16, 64)
		if err != nil || proto.Zxid(version) >= active || slices.Contains(needed, name) {
			continue
		}
		if err := secondcopy.Remove(filepath.Join(dir, name)); err != nil {
			f.log.Warn("cannot remove an old member list", zap.Error(err))
		}
	}
}

// dynamicFilesBeforeRecoveries returns the names of the dynamic files to which the kept copies of
// the static file refer. The path of the dynamic file is at the end of such a copy.
func dynamicFilesBeforeRecoveries(dataDir, static string) (names []string) {
	files := os.DirFS(VersionDir(dataDir))
	copies, _ := fs.Glob(files, "before-recovery.*/"+static)
	for _, path := range copies {
		text, _ := fs.ReadFile(files, path)
		names = append(names, filepath.Base(strings.TrimSpace(string(text))))
	}
	return names
}
