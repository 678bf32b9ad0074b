package connect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"

	"zebu/internal/sys/vfs"
)

// runningFile returns the zoo.cfg of the only server that runs, if that is another file than usual.
// Otherwise, or if the file of any server is unknown, it returns "". proc is the path of /proc.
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
		if !isServerCommand(args) || !isTrustedProcess(os.DirFS(proc), fmt.Sprint(p.PID)) {
			continue
		}
		file, isKnown := resolveFor(fmt.Sprint(proc, "/", p.PID), configArgument(args))
		if !isKnown || vfs.SameFile(file, usual) {
			return ""
		}
		if file != "" {
			files = append(files, file)
		}
	}
	if len(slices.Compact(files)) != 1 || !isProtected(files[0]) {
		return ""
	}
	return files[0]
}

func isServerCommand(args []string) bool {
	isZebu := len(args) > 1 && filepath.Base(args[0]) == "zebu" && args[1] == "server"
	return isZebu || isZooKeeperCommand(args)
}

// configArgument returns the zoo.cfg in the command line of a server, or "".
func configArgument(args []string) string {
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
func resolveFor(processDir, path string) (_ string, isKnown bool) {
	if path == "" {
		return "", false
	}
	isAbsolute := filepath.IsAbs(path)
	if !isAbsolute {
		path = processDir + "/cwd/" + path
	}
	dir, name := filepath.Split(path)
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return "", isAbsolute && errors.Is(err, fs.ErrNotExist)
	}
	path = filepath.Join(dir, name)
	seen := processDir + "/root" + path
	_, err = os.Stat(seen) // only root and the user of the process may look there
	if errors.Is(err, fs.ErrPermission) || vfs.SameFile(seen, path) {
		return path, true
	}
	return "", true
}

// isProtected reports whether only trusted users can change a zoo.cfg and the files beside it that
// have settings too.
func isProtected(file string) bool {
	dir := filepath.Dir(file)
	for _, side := range []string{file + ".options", dir + "/java.env", dir + "/zookeeper-env.sh"} {
		if _, err := os.Lstat(side); !errors.Is(err, fs.ErrNotExist) && !isProtectedPath(side) {
			return false
		}
	}
	return isProtectedPath(file)
}

// isProtectedPath reports whether trusted users own a file and its directories, and only the owners
// and root's group may write them. A sticky directory such as /tmp passes, unless the file is
// directly in it, where anybody could add a file with settings.
func isProtectedPath(file string) bool {
	for path := file; path != "/"; path = filepath.Dir(path) {
		info, err := os.Lstat(path)
		if err != nil {
			return false
		}
		owner := info.Sys().(*syscall.Stat_t)
		isShared := info.Mode()&0o002 != 0 || (info.Mode()&0o020 != 0 && owner.Gid != 0)
		isStickyAncestor := info.Mode()&fs.ModeSticky != 0 && len(path) < len(filepath.Dir(file))
		if !isTrusted(int(owner.Uid)) || (isShared && !isStickyAncestor) {
			return false
		}
	}
	return true
}
