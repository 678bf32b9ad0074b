package configcheck

import (
	"os"
	"path/filepath"
	"strings"

	"zebu/conf"
	"zebu/internal/text/ui"
)

// privateTmpErrors refuses data directories that systemd deletes when the service stops.
func privateTmpErrors(c *conf.Config) (errs []error) {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil || c.DataDir == "" {
		return nil // not Linux, or not a valid configuration
	}
	const problem = "is in the private /tmp of this service, which systemd deletes at every " +
		"stop: set PrivateTmp=no, or use another directory"
	if isInPrivateTmp(resolveLinks(c.DataDir), string(mounts)) {
		errs = append(errs, c.Fault("dataDir", problem))
	}
	if c.DataLogDir != c.DataDir && isInPrivateTmp(resolveLinks(c.DataLogDir), string(mounts)) {
		errs = append(errs, c.Fault("dataLogDir", problem))
	}
	return errs
}

// resolveLinks returns the absolute path of a directory that need not exist, without links.
func resolveLinks(dir string) string {
	dir = ui.AbsPath(dir)
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		return resolved
	}
	if parent := filepath.Dir(dir); parent != dir {
		return filepath.Join(resolveLinks(parent), filepath.Base(dir))
	}
	return dir
}

// isInPrivateTmp reports whether the mount that contains dir is one of systemd's PrivateTmp. mounts
// has the format of /proc/self/mountinfo.
func isInPrivateTmp(dir, mounts string) (private bool) {
	longest := 0
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 5 {
			continue
		}
		root, point := fields[3], strings.TrimSuffix(fields[4], "/")+"/"
		if strings.HasPrefix(dir+"/", point) && len(point) >= longest {
			longest, private = len(point), strings.Contains(root, "/systemd-private-")
		}
	}
	return private
}
