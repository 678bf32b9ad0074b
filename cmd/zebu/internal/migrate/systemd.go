package migrate

import (
	"context"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// unit has the properties of a unit of systemd. One such as ExecStop has a line for each command.
type unit map[string]string

func (j *job) show(ctx context.Context, name string) (unit, error) {
	out, err := j.run(ctx, "systemctl", "show", name)
	u := unit{}
	for line := range strings.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		u[key] = strings.TrimSpace(u[key] + "\n" + value)
	}
	return u, err
}

func (u unit) isActive() bool { return u["ActiveState"] == "active" && u["Job"] == "" }

// hasEnded reports whether the unit's program has ended, even if systemd will restart it.
func (u unit) hasEnded() bool {
	isDown := u["ActiveState"] == "failed" || u["ActiveState"] == "inactive"
	return u["SubState"] == "auto-restart" || (isDown && u["Job"] == "")
}

func (u unit) runsAsRoot() bool {
	return u["User"] == "" || u["User"] == "root" || u["User"] == "0"
}

func (u unit) restrictsFamilies() bool {
	return strings.Contains(u["RestrictAddressFamilies"], "AF_")
}

// hooks returns the properties with commands that run before or after the server.
func (u unit) hooks() (keys []string) {
	for _, key := range []string{"ExecCondition", "ExecStartPre", "ExecStartPost", "ExecStopPost"} {
		if u[key] != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

func (j *job) systemctl(ctx context.Context, args ...string) error {
	_, err := j.run(ctx, append([]string{"systemctl"}, args...)...)
	return err
}

func (j *job) reload(ctx context.Context) error { return j.systemctl(ctx, "daemon-reload") }

// stop stops a unit, but not those that require it, such as a Kafka broker on the same machine.
func (j *job) stop(ctx context.Context, name string) error {
	err := j.systemctl(ctx, "stop", "--job-mode=ignore-requirements", name)
	// Java ends with 143, which many units count as a failure. An unloaded unit has none to reset.
	_ = j.systemctl(ctx, "reset-failed", name)
	return err
}

// isEnabled also knows the answer for a script in /etc/init.d, which no property shows.
func (j *job) isEnabled(ctx context.Context, name string) bool {
	out, _ := j.run(ctx, "systemctl", "is-enabled", name) // it fails for a disabled unit
	return strings.TrimSpace(out) == "enabled"
}

var zooKeeperName = regexp.MustCompile(`(?i)zookeeper|zk`)

// examineUnits adds ZooKeeper's unit to the plan, if it has one of its own. A server that was
// started by hand can be in the unit of sshd or cron, which must not be stopped.
func (j *job) examineUnits(ctx context.Context, e *examination, saved []*plan) error {
	name := e.process.unit
	if name == "" || !exists(j.root+"/run/systemd/system") {
		return nil
	}
	old, err := j.show(ctx, name)
	if err != nil {
		return err
	}
	isOwn := old["MainPID"] == strconv.Itoa(e.process.PID) || zooKeeperName.MatchString(name)
	if !isOwn || old["Transient"] == "yes" {
		return nil
	}
	e.OldUnit, e.NewUnit = name, name
	running, _ := j.zooKeepers()
	if len(running) > 1 && strings.Contains(old["ExecStop"], "zookeeper-server-stop") {
		e.refuse("the ExecStop of %s stops all ZooKeeper servers on this host: remove it", name)
	}
	e.checkOldUnit(old)
	own, err := j.show(ctx, packageUnit)
	if err != nil {
		return err
	}
	if m := startProgram.FindStringSubmatch(own["ExecStart"]); m != nil {
		e.Program = m[1]
	}
	e.DropIn = e.dropInFor(old)
	if j.checkAlias(ctx, e, own, saved) {
		e.AliasTarget = old["FragmentPath"]
		// A link to a file outside systemd's directories would be a second unit, and no alias.
		if path := unitDir + "/" + name; exists(j.root + path) {
			e.AliasTarget = path
		}
	}
	return nil
}

// startProgram matches the program in the property ExecStart.
var startProgram = regexp.MustCompile(`path=(/\S*/zebu) `)

func (e *examination) checkOldUnit(old unit) {
	name := e.OldUnit
	if others := e.process.otherPrograms; len(others) > 0 {
		e.refuse("%s also runs %s: give ZooKeeper a unit of its own", name,
			strings.Join(others, " and "))
	}
	if old["DynamicUser"] == "yes" {
		e.refuse("%s has DynamicUser=yes, so its user cannot own the options file", name)
	}
	if bound := old["BoundBy"]; bound != "" {
		e.refuse("%s would stop together with ZooKeeper: replace its BindsTo with Wants", bound)
	}
	if hooks := old.hooks(); len(hooks) > 0 {
		e.note("%s will still run its %s", name, strings.Join(hooks, " and "))
	}
	if old.restrictsFamilies() {
		e.note("RestrictAddressFamilies stays, but will allow AF_UNIX and AF_NETLINK")
	}
	if old["ProtectSystem"] == "no" {
		e.note("%s has no sandbox (ProtectSystem), unlike zebu's own unit", name)
	}
	inheritsNull := old["StandardError"] == "inherit" && old["StandardOutput"] == "null"
	if inheritsNull || old["StandardError"] == "null" {
		e.note("%s would discard zebu's log: set StandardError=journal", name)
	}
	for path := range strings.FieldsSeq(old["DropInPaths"]) {
		if filepath.Base(path) > dropInName {
			e.note("%s can override this plan", path)
		}
	}
}

// checkAlias reports whether ZooKeeper's unit can take the name of own, the package's unit.
func (j *job) checkAlias(ctx context.Context, e *examination, own unit, saved []*plan) bool {
	holder := find(saved, func(p *plan) bool {
		return p.AliasTarget != "" || p.NewUnit == packageUnit
	})
	switch {
	case holder != nil && holder.OldUnit != e.OldUnit:
		e.note("%s will not refer to this server, but to that of %s", packageUnit, holder.OldUnit)
	case own["LoadState"] != "loaded":
		e.refuse("%s is %s: install zebu's package first", packageUnit, own["LoadState"])
	case strings.Contains(e.OldUnit, "@"):
		e.note("%s will not refer to this server: systemd does not allow such an alias for an "+
			"instance unit",
			packageUnit)
	case holder == nil && (!own.hasEnded() || j.isEnabled(ctx, packageUnit)):
		e.refuse("%s is in use. If you do not need it, run: systemctl disable --now zebu",
			packageUnit)
	default:
		for path := range strings.FieldsSeq(own["DropInPaths"]) {
			if strings.Contains(path, "/"+packageUnit+".d/") {
				e.note("%s will apply to %s too", path, e.OldUnit)
			}
		}
		return true
	}
	return false
}
