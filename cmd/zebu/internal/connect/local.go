// Package connect decides at which addresses, and with which certificates and credentials, the
// commands reach servers. On a server's machine, its zoo.cfg provides the defaults.
//
// Each member announces its ports at the end of its heartbeats (package memberinfo), and gives all
// that it has heard to the word addr and the route /addresses. [Target.Find] asks the named servers
// for the others, and checks each address without credentials before it gets any. Members on this
// machine also have a local socket (package localsocket), which needs and gets none.
package connect

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/conf/samehost"
	"zebu/internal/security/certs"
	"zebu/internal/sys/vfs"
	"zebu/server/configcheck"
)

// localAdminClient is like [conf.Config.LocalClient] for AdminServers.
func localAdminClient(c *conf.Config) (o certs.Options, names bool) {
	return c.QuorumSSL.Options("client", "ssl.quorum.", certs.Client),
		c.QuorumSSL.HostnameVerification
}

// LocalAddress returns the address for clients on this machine, or "" if there is none.
func LocalAddress(c *conf.Config, secure bool) string {
	addr, other := c.Client.Addr, c.Client.SecureAddr
	if secure {
		addr, other = other, addr
	}
	if !addr.IsSet() {
		addr = other
	}
	if !addr.IsSet() {
		return ""
	}
	return localAddress(addr)
}

func localAddress(addr conf.HostPort) string {
	return samehost.Address(addr.Host, &net.TCPAddr{Port: addr.Port})
}

// NoClientPort returns the error for a server for which [LocalAddress] finds no address.
func NoClientPort(c *conf.Config) error {
	return fmt.Errorf("%s has neither clientPort nor secureClientPort", c.File)
}

// LocalServer returns the configuration of this machine's server, or nil. A file that cannot be
// read is no error: the user may want another server.
func LocalServer() *conf.Config {
	local, _ := localServer(conf.Options{Env: os.Getenv})
	return local
}

// packageFile is the zoo.cfg of zebu's packages.
const packageFile = "/etc/zebu/zoo.cfg"

// LocalFile returns the path of this machine's zoo.cfg, or "" if the usual places have none. The
// file of the running server takes precedence over a leftover one, but not over the variables.
func LocalFile() string {
	usual := usualFile()
	if usual == "" || isFileSetInEnv() {
		return usual
	}
	return cmp.Or(runningFile("/proc", usual), usual)
}

// usualFile returns the zoo.cfg in one of the usual places, or "" if there is none: the one that
// zkServer.sh uses, or else that of zebu's packages. If both exist, and a server runs only with the
// second, the first is left over from ZooKeeper.
func usualFile() string {
	files := []string{conf.LocalFile(os.Getenv)}
	if !isFileSetInEnv() {
		files = append(files, packageFile)
	}
	return chooseFile(files, os.DirFS("/proc"))
}

// chooseFile returns the first file with which a server runs, or else the first that exists, or "".
func chooseFile(files []string, proc fs.FS) string {
	files = slices.DeleteFunc(files, func(file string) bool {
		_, err := os.Stat(file)
		return errors.Is(err, fs.ErrNotExist)
	})
	if len(files) < 2 {
		return cmp.Or(files...)
	}
	args := serverArguments(proc, files[0])
	isUsed := func(file string) bool { return slices.Contains(args, file) }
	return files[max(0, slices.IndexFunc(files, isUsed))]
}

// serverArguments returns the arguments of all running servers of zebu and ZooKeeper. Only Linux
// shows them. Any user can start a process, so only trusted ones show that usual is still in use.
func serverArguments(proc fs.FS, usual string) (all []string) {
	processes, _ := fs.Glob(proc, "[0-9]*") // it fails only for a wrong pattern
	for _, pid := range processes {
		text, _ := fs.ReadFile(proc, pid+"/cmdline") // the process may have ended
		args := strings.Split(string(text), "\x00")
		if !slices.Contains(args, "server") && !isZooKeeperCommand(args) {
			continue
		}
		trusted := isTrustedProcess(proc, pid)
		for _, arg := range args {
			arg = filepath.Clean(strings.TrimPrefix(arg, "--config="))
			if trusted || (arg != usual && !vfs.SameFile(arg, usual)) {
				all = append(all, arg)
			}
		}
	}
	return all
}

func isZooKeeperCommand(args []string) bool {
	return slices.ContainsFunc(args, isServerClass) && filepath.Base(args[0]) == "java"
}

// isServerClass is false for the tools in the servers' package, such as PurgeTxnLog.
func isServerClass(arg string) bool {
	return strings.HasPrefix(arg, "org.apache.zookeeper.server.") && strings.HasSuffix(arg, "Main")
}

func isTrustedProcess(proc fs.FS, pid string) bool {
	status, _ := fs.ReadFile(proc, pid+"/status") // the process may have ended
	for line := range strings.Lines(string(status)) {
		var uid int
		if _, err := fmt.Sscanf(line, "Uid: %d", &uid); err == nil {
			return isTrusted(uid)
		}
	}
	return false
}

// isTrusted reports whether a user is root, runs this command, or is an account for servers.
func isTrusted(uid int) bool {
	if uid == 0 || uid == os.Geteuid() {
		return true
	}
	u, err := user.LookupId(fmt.Sprint(uid))
	return err == nil && slices.Contains([]string{"zebu", "zookeeper", "kafka"}, u.Username)
}

func isConfigName(arg string) bool {
	ext := filepath.Ext(arg)
	return ext == ".cfg" || ext == ".properties"
}

// CheckLeftover returns an error if servers run on this machine, but only with other files than
// those in the usual places. It says which file [LocalFile] chooses.
func CheckLeftover() error {
	if isFileSetInEnv() {
		return nil
	}
	usual := usualFile()
	if file := LocalFile(); file != usual {
		return fmt.Errorf("using %q, because a running server uses it", file)
	}
	return checkLeftover(usual, serverArguments(os.DirFS("/proc"), usual))
}

func checkLeftover(file string, serverArgs []string) (err error) {
	own, statErr := os.Stat(file)
	for _, arg := range serverArgs {
		if !isConfigName(arg) {
			continue
		}
		if info, _ := os.Stat(arg); statErr != nil || os.SameFile(own, info) {
			return nil
		}
		if filepath.IsAbs(arg) { // a relative path may mean the same file
			err = fmt.Errorf("using %s, although a running server uses %q", file, arg)
		}
	}
	return err
}

// CheckLocalFile returns an error if ZOOCFGDIR or ZOOCFG names a file that does not exist.
func CheckLocalFile() error {
	if !isFileSetInEnv() || LocalFile() != "" {
		return nil
	}
	return fmt.Errorf("%s does not exist (see ZOOCFGDIR and ZOOCFG)", conf.LocalFile(os.Getenv))
}

func isFileSetInEnv() bool { return os.Getenv("ZOOCFGDIR")+os.Getenv("ZOOCFG") != "" }

// isForbidden reports whether this user may not read a file.
func isForbidden(file string) bool {
	f, err := os.Open(file)
	if err == nil {
		_ = f.Close()
	}
	return errors.Is(err, fs.ErrPermission)
}

// localServer returns the configuration that o names, or else that of this machine's server, or
// nil if there is none.
func localServer(o conf.Options) (*conf.Config, error) {
	if o.File == "" {
		o.File = LocalFile() // it looks at every process
	}
	if o.File == "" {
		return nil, nil
	}
	return configcheck.Inspect(o)
}
