package migrate

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

const (
	// dropInName comes after override.conf and other usual names, which may set ExecStart too.
	dropInName = "zz-zebu.conf"
	// aliasFile gives ZooKeeper's unit the name of zebu's. In unitDir, 'systemctl disable' would
	// delete it, and that name would then start a server with the package's empty data directory.
	aliasFile = "/etc/systemd/system.control/" + packageUnit

	fileHeader = "# Written by 'zebu migrate'. 'zebu migrate --undo' removes this file.\n"
	// openFiles is the LimitNOFILE of the package's unit.
	openFiles = 262144
)

// serviceSettings are the same for each unit. dist/linux/zebu.service explains the second group.
const serviceSettings = `
# ZooKeeper's scripts must not run: a reload could start Java on the same data.
ExecReload=
ExecStop=
PIDFile=
RemainAfterExit=no
WatchdogSec=0
KillMode=control-group
KillSignal=SIGTERM
IgnoreSIGPIPE=yes
# These would override the file with the options, beside zoo.cfg.
UnsetEnvironment=SERVER_JVMFLAGS JVMFLAGS

# As in zebu's own unit.
Type=notify
NotifyAccess=all
TimeoutStartSec=infinity
RestartSec=5
RestartPreventExitStatus=2
RestartForceExitStatus=SIGHUP
Environment=GOTRACEBACK=crash
LimitCORE=0
LogRateLimitIntervalSec=0
LogRateLimitBurst=100000000
SystemCallErrorNumber=EPERM
`

// dropInFor returns the text that makes ZooKeeper's unit run zebu.
func (p *plan) dropInFor(old unit) string {
	command := strings.ReplaceAll(unitWords(p.Program, "server", p.Config), "$", "$$")
	// Without the last slash, a backslash would continue the line, and a space would be dropped.
	workDir := strings.TrimSuffix(p.WorkDir, "/") + "/"
	text := fileHeader + lines(
		"[Unit]",
		"RequiresMountsFor="+unitWords(p.neededPaths()...),
		"StartLimitIntervalSec=0",
		"",
		"[Service]",
		"ExecStart=",
		"ExecStart="+command,
		"User="+strconv.Itoa(p.UID),
		"Group="+strconv.Itoa(p.GID),
		"WorkingDirectory=-"+strings.ReplaceAll(workDir, "%", "%%"))
	if old.runsAsRoot() && len(old.hooks()) > 0 {
		text += lines("PermissionsStartOnly=yes") // they go on running as root
	}
	if old["Restart"] != "always" {
		text += lines("Restart=on-failure")
	}
	if limit, err := strconv.Atoi(old["LimitNOFILE"]); err == nil && limit < openFiles {
		text += lines("LimitNOFILE=" + strconv.Itoa(openFiles))
	}
	// systemd merges these lines with the unit's list, whether that allows or denies.
	if old.restrictsFamilies() {
		text += lines("RestrictAddressFamilies=AF_UNIX AF_NETLINK")
	}
	if p.isOnlyIPv4() {
		text += lines("RestrictAddressFamilies=~AF_INET6") // a firewall may cover only IPv4
	}
	return text + serviceSettings
}

// neededPaths returns the directories without which the server must not start.
func (p *plan) neededPaths() []string {
	paths := append([]string{filepath.Dir(p.Config)}, p.Dirs...)
	for _, dir := range p.Dirs {
		// version-2 can be a link to another disk.
		target, err := filepath.EvalSymlinks(filenames.Dir(dir))
		if err == nil && target != filenames.Dir(dir) {
			paths = append(paths, target)
		}
	}
	return paths
}

var unitEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%")

// unitWords quotes words for a unit file. They must have no control characters.
func unitWords(words ...string) string {
	var quoted []string
	for _, word := range words {
		quoted = append(quoted, `"`+unitEscapes.Replace(word)+`"`)
	}
	return strings.Join(quoted, " ")
}

func lines(all ...string) (text string) {
	for _, line := range all {
		text += line + "\n"
	}
	return text
}

// writeAlias needs a stopped unit, because a reload that merges two units can mix up their states.
func (j *job) writeAlias(p *plan) error {
	if p.AliasTarget == "" {
		return nil
	}
	path := j.root + aliasFile
	if target, _ := os.Readlink(path); target == p.AliasTarget {
		return nil
	}
	if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Symlink(p.AliasTarget, path); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(path))
}

func (j *job) removeAlias(p *plan) error {
	if p.AliasTarget == "" {
		return nil
	}
	return removeFile(j.root + aliasFile)
}
