package connect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// runningFile returns the zoo.cfg of the only server that runs, if that is another file than usual.
// Otherwise it returns "". proc is the path of /proc.
//
// The file decides where credentials go, and any user can start a process. So both the process and
// the file must belong to trusted users.
func runningFile(proc, usual string) string {
	processes, err := procfs.NewFS(proc)
	if err != nil {
		return ""
	}
	all, _ := processes.AllProcs() // after an error, no server is known
	var files []string
	for _, p := range all {
		args, _ := p.CmdLine() // the process may have ended
		file := resolveFor(fmt.Sprint(proc, "/", p.PID), configArgument(args))
		if file == "" {
			continue
		}
		if isSameFile(file, usual) {
			return ""
		}
		if status, err := p.NewStatus(); err == nil && isTrusted(int(status.UIDs[0])) {
			files = append(files, file)
		}
	}
	if len(slices.Compact(files)) != 1 || !isProtected(files[0]) {
		return ""
	}
	return files[0]
}

// configArgument returns the zoo.cfg in the command line of a server, or "".
func configArgument(args []string) string {
	isZebu := len(args) > 1 && filepath.Base(args[0]) == "zebu" && args[1] == "server"
	if !isZebu && !slices.ContainsFunc(args, isServerClass) {
		return ""
	}
	for _, arg := range slices.Backward(args) {
		arg = strings.TrimPrefix(arg, "--config=")
		if isConfigName(arg) && !strings.Contains(arg, "=") {
			return arg
		}
	}
	return ""
}

// resolveFor returns the absolute path of a file that a process has named, without links among its
// directories. It returns "" if the process sees another file there, as it does in a container.
func resolveFor(processDir, path string) string {
	if path == "" {
		return ""
	}
	if !filepath.IsAbs(path) {
		path = processDir + "/cwd/" + path
	}
	dir, name := filepath.Split(path)
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return ""
	}
	path = filepath.Join(dir, name)
	seen := processDir + "/root" + path
	_, err = os.Stat(seen) // only root and the user of the process may look there
	if errors.Is(err, fs.ErrPermission) || isSameFile(seen, path) {
		return path
	}
	return ""
}

func isSameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// isTrusted reports whether a user is root, runs this command, or is an account for servers.
func isTrusted(uid int) bool {
	if uid == 0 || uid == os.Geteuid() {
		return true
	}
	u, err := user.LookupId(fmt.Sprint(uid))
	return err == nil && slices.Contains([]string{"zebu", "zookeeper", "kafka"}, u.Username)
}

// isProtected reports whether trusted users own a file and its directories, and none of these is
// writable for everybody. A sticky directory such as /tmp passes, unless the file is directly in
// it: the files beside a zoo.cfg have settings too.
func isProtected(file string) bool {
	for path := file; path != "/"; path = filepath.Dir(path) {
		info, err := os.Lstat(path)
		if err != nil || !isTrusted(int(info.Sys().(*syscall.Stat_t).Uid)) {
			return false
		}
		isStickyAncestor := info.Mode()&fs.ModeSticky != 0 && len(path) < len(filepath.Dir(file))
		if info.Mode()&0o002 != 0 && !isStickyAncestor {
			return false
		}
	}
	return true
}
