package migrate

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/doctor"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/inuse"
)

type linux struct{ proc procfs.FS }

func thisMachine() (machine, error) {
	proc, err := procfs.NewDefaultFS()
	return linux{proc}, err
}

func (linux) run(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	// A program must not outlive a killed command, and Ctrl-C must not end those that go back.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	var messages strings.Builder
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err,
			strings.TrimSpace(messages.String()))
	}
	return string(out), err
}

func (linux) checkUnused(dirs []string) error { return inuse.Check(dirs...) }

func (linux) status(ctx context.Context, t *connect.Target) []statusreport.Server {
	return statusreport.NewQuery(ctx, t).Run(ctx).Servers
}

func (linux) doctor(
	ctx context.Context, t *connect.Target, o conf.Options, maxNodes int,
) *doctor.Report {
	collector := doctor.Collector{MaxNodes: maxNodes, Progress: func(int) {}}
	return collector.Examine(ctx, t, o)
}

func (linux) takeLock(
	ctx context.Context, t *connect.Target, addrs []string, id proto.ServerID,
) (lock, error) {
	return takeLock(ctx, t, addrs, id)
}

func (l linux) zooKeepers() (all []*process, _ error) {
	for _, zk := range inuse.ZooKeepers() {
		p, err := l.inspect(zk)
		if err == nil {
			all = append(all, p)
		} else if exists(fmt.Sprintf("/proc/%d/root/.", zk.PID)) { // otherwise it has just ended
			return nil, fmt.Errorf("inspect process %d: %w", zk.PID, err)
		}
	}
	return all, nil
}

// serviceGroup matches the control group of a service of the system, but not of a user's service.
var serviceGroup = regexp.MustCompile(`^(?:/[^/]+\.slice)+/([^/]+\.service)$`)

// deletedSuffix follows the path of a deleted file in /proc.
const deletedSuffix = " (deleted)"

func (l linux) inspect(zk inuse.ZooKeeper) (*process, error) {
	proc, err := l.proc.Proc(zk.PID)
	if err != nil {
		return nil, err
	}
	workDir, dirErr := proc.Cwd()
	status, statusErr := proc.NewStatus()
	started, startErr := startTime(proc)
	ports, portsErr := l.listeningPorts(proc)
	if err := errors.Join(dirErr, statusErr, startErr, portsErr); err != nil {
		return nil, err
	}
	const effective = 1
	dir := fmt.Sprint("/proc/", zk.PID)
	p := &process{
		ZooKeeper:     zk,
		root:          dir + "/root",
		workDir:       workDir,
		uid:           int(status.UIDs[effective]),
		gid:           int(status.GIDs[effective]),
		started:       started,
		ports:         ports,
		unit:          unitOf(proc),
		hasOwnNetwork: !vfs.SameFile(dir+"/ns/net", "/proc/self/ns/net"),
	}
	if len(zk.Args) == 1 {
		p.config = resolve(workDir, zk.Args[0])
	}
	if strings.HasSuffix(workDir, deletedSuffix) && !exists(workDir) {
		p.workDir = "/"
	}
	p.otherPrograms, err = l.otherPrograms(zk.PID, p.unit)
	return p, err
}

// scriptTools are programs with which a script starts a server, waits, or passes its output on.
var scriptTools = []string{
	"sh", "bash", "dash", "ksh", "zsh", "busybox",
	"su", "sudo", "runuser", "flock", "sleep", "systemd", "systemd-executor",
	"cat", "tail", "tee", "logger", "rotatelogs", "cronolog",
}

// otherPrograms returns the names of a unit's programs, except for the process pid and scriptTools.
func (l linux) otherPrograms(pid int, unit string) (names []string, _ error) {
	all, err := l.proc.AllProcs()
	for _, proc := range all {
		path, _ := proc.Executable() // it may have ended
		if path == "" || proc.PID == pid || unitOf(proc) != unit {
			continue
		}
		name := filepath.Base(strings.TrimSuffix(path, deletedSuffix))
		if !slices.Contains(scriptTools, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func unitOf(proc procfs.Proc) string {
	groups, _ := proc.Cgroups() // the kernel may have none
	for _, group := range groups {
		if m := serviceGroup.FindStringSubmatch(group.Path); m != nil {
			return m[1]
		}
	}
	return ""
}

// resolve returns an absolute path. zkServer.sh passes bin/../conf/zoo.cfg, where bin can be a
// symbolic link.
func resolve(workDir, path string) string {
	if !filepath.IsAbs(path) {
		path = workDir + "/" + path
	}
	if clean := filepath.Clean(path); vfs.SameFile(clean, path) {
		return clean
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

func startTime(proc procfs.Proc) (time.Time, error) {
	stat, err := proc.Stat()
	if err != nil {
		return time.Time{}, err
	}
	seconds, err := stat.StartTime()
	return time.UnixMilli(int64(seconds * 1000)), err
}

func (l linux) listeningPorts(proc procfs.Proc) (ports []int, _ error) {
	files, err := proc.FileDescriptorTargets()
	if err != nil {
		return nil, err
	}
	// These are deprecated for their speed, which does not matter for one call.
	v4, err := l.proc.NetTCP() //nolint:staticcheck
	v6, _ := l.proc.NetTCP6()  //nolint:staticcheck // the kernel may lack IPv6
	const listening = 10
	for _, s := range slices.Concat(v4, v6) {
		if s.St == listening && slices.Contains(files, fmt.Sprintf("socket:[%d]", s.Inode)) {
			ports = append(ports, int(s.LocalPort))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports), err
}
