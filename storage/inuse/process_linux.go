package inuse

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"zebu/conf"
	"zebu/conf/javaopt"
	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// logPatterns match the logs of ZooKeeper and of etcd in a data directory.
var logPatterns = []string{versionDir + "/log.*", "member/wal/*.wal"}

// findServer returns what shows that a server runs on dir, or "".
func findServer(dir string) (evidence string) {
	written, suspects := "", map[string]string{}
	for _, pattern := range logPatterns {
		names, _ := fs.Glob(os.DirFS(dir), pattern) // it fails only for a wrong pattern
		for _, name := range names {
			path := filepath.Join(dir, name)
			has, known := hasWriter(path)
			if has {
				written = path
			}
			if has || !known {
				suspects[filepath.Base(name)] = path
			}
		}
	}
	for _, p := range processes() {
		if path := p.findWritten(suspects); path != "" {
			return fmt.Sprintf("process %s has %s open for writing", p, path)
		}
		if p.isZooKeeperOn(dir) { // it opens a log only with its first write
			return fmt.Sprintf("process %s is ZooKeeper, and its configuration names it", p)
		}
	}
	if written != "" {
		return "another process has " + written + " open for writing"
	}
	return ""
}

// process is the id of a process. Its methods find nothing if it has ended or may not be inspected.
type process string

func processes() (all []process) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if isNumber(e.Name()) {
			all = append(all, process(e.Name()))
		}
	}
	return all
}

func isNumber(s string) bool {
	_, err := strconv.Atoi(s)
	return err == nil
}

func (p process) path(name string) string { return "/proc/" + string(p) + "/" + name }

// resolve returns the path of the file that the process knows by name.
func (p process) resolve(name string) string {
	if filepath.IsAbs(name) {
		return p.path("root" + name)
	}
	return p.path("cwd/" + name)
}

// findWritten returns one of the files that the process has open for writing, or "". files has
// their paths by base name.
func (p process) findWritten(files map[string]string) string {
	if len(files) == 0 {
		return ""
	}
	descriptors, _ := os.ReadDir(p.path("fd"))
	for _, d := range descriptors {
		link := p.path("fd/" + d.Name())
		// The name is compared first, because other files may be on a file system that hangs.
		target, _ := os.Readlink(link)
		path, found := files[filepath.Base(target)]
		if !found {
			continue
		}
		info, err := os.Lstat(link) // its permissions show how the file was opened
		if err == nil && info.Mode()&0o200 != 0 && vfs.SameFile(link, path) {
			return path
		}
	}
	return ""
}

func (p process) isZooKeeperOn(dir string) bool {
	return slices.ContainsFunc(p.zooKeeperDirs(), func(own string) bool {
		return own != "" && vfs.SameFile(p.resolve(own+"/"+versionDir), filenames.Dir(dir))
	})
}

// zooKeeperDirs returns the dataDir and the dataLogDir if the process is Apache ZooKeeper.
func (p process) zooKeeperDirs() []string {
	_, args := p.zooKeeperArgs()
	switch {
	case len(args) == 0:
		return nil
	case len(args) > 1: // the port, the directory, and optional numbers
		return args[1:2]
	}
	file := p.resolve(args[0])
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	settings, _ := conf.ReadProperties(file)
	return []string{settings["dataDir"], settings["dataLogDir"]}
}

// zooKeeperArgs returns the arguments of Java and those of the server, if the process is Apache
// ZooKeeper.
func (p process) zooKeeperArgs() (java, server []string) {
	// A script that starts zebu in place of Java can have the same arguments.
	program, _ := os.Readlink(p.path("exe"))
	if filepath.Base(strings.TrimSuffix(program, " (deleted)")) != "java" {
		return nil, nil
	}
	args := p.list("cmdline")
	class := slices.IndexFunc(args, isMainClass)
	if class < 0 {
		return nil, nil
	}
	return args[:class], args[class+1:]
}

// list returns the entries of the file cmdline or environ.
func (p process) list(name string) []string {
	text, _ := os.ReadFile(p.path(name))
	return strings.Split(strings.TrimRight(string(text), "\x00"), "\x00")
}

func zooKeepers() (all []ZooKeeper) {
	for _, p := range processes() {
		if java, args := p.zooKeeperArgs(); len(args) > 0 {
			pid, _ := strconv.Atoi(string(p))
			java = javaOptions(java, p.list("environ"))
			all = append(all, ZooKeeper{PID: pid, Java: java, Args: args, Define: properties(java)})
		}
	}
	return all
}

func findZooKeeper(file string) *ZooKeeper {
	for _, zk := range zooKeepers() {
		p := process(strconv.Itoa(zk.PID))
		if len(zk.Args) == 1 && vfs.SameFile(p.resolve(zk.Args[0]), file) {
			return &zk
		}
	}
	return nil
}

// javaOptions returns the options of a Java process in the order in which Java applies them.
func javaOptions(args, environ []string) []string {
	return javaopt.OfProcess(args, func(name string) string {
		for _, entry := range environ {
			if value, ok := strings.CutPrefix(entry, name+"="); ok {
				return value
			}
		}
		return ""
	})
}

func properties(options []string) (define []string) {
	for _, option := range options {
		if property, ok := strings.CutPrefix(option, "-D"); ok {
			define = append(define, property)
		}
	}
	return define
}

func isMainClass(name string) bool {
	return name == "org.apache.zookeeper.server.quorum.QuorumPeerMain" ||
		name == "org.apache.zookeeper.server.ZooKeeperServerMain"
}
