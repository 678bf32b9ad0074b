package migrate

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// unit has the properties of a unit of systemd.
type unit map[string]string

func (j *job) show(ctx context.Context, name string) (unit, error) {
	out, err := j.run(ctx, "systemctl", "show", name)
	u := unit{}
	for line := range strings.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		u[key] = value
	}
	return u, err
}

func (u unit) isActive() bool { return u["ActiveState"] == "active" && u["Job"] == "" }

// hasEnded reports whether the unit's program has ended, even if systemd will restart it.
func (u unit) hasEnded() bool {
	isDown := u["ActiveState"] == "failed" || u["ActiveState"] == "inactive"
	return u["SubState"] == "auto-restart" || (isDown && u["Job"] == "")
}

func (j *job) systemctl(ctx context.Context, args ...string) error {
	_, err := j.run(ctx, append([]string{"systemctl"}, args...)...)
	return err
}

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

// inheritedProperties are those of ZooKeeper's unit that say who may reach what.
var inheritedProperties = []string{"SupplementaryGroups", "IPAddressAllow", "IPAddressDeny"}

// examineUnits adds the two units to the plan, if ZooKeeper has one of its own. A server that was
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
	e.OldUnit, e.WasEnabled = name, j.isEnabled(ctx, name)
	_, err = os.Readlink(j.root + unitDir + "/" + name)
	e.HasLinks = err == nil || len(strings.Fields(old["Names"])) > 1
	running, _ := j.zooKeepers()
	if len(running) > 1 && strings.Contains(old["ExecStop"], "zookeeper-server-stop") {
		e.refuse("the ExecStop of %s stops all ZooKeeper servers of this machine: remove it", name)
	}
	e.readOldUnit(old)
	return j.chooseNewUnit(ctx, e, saved)
}

// neededUnit matches the dependencies that zebu's unit does not have anyway.
var neededUnit = regexp.MustCompile(`^\w[\w@.-]*\.(service|mount)$`)

func (e *examination) readOldUnit(old unit) {
	name := e.OldUnit
	for needed := range strings.FieldsSeq(old["Requires"] + " " + old["Wants"]) {
		if neededUnit.MatchString(needed) && !strings.HasPrefix(needed, "zebu") {
			e.Needs = append(e.Needs, needed)
		}
	}
	if e.process.sharesUnit {
		e.refuse("%s also runs another Java program: give ZooKeeper a unit of its own", name)
	}
	for _, key := range inheritedProperties {
		if old[key] != "" {
			e.Inherited = append(e.Inherited, key+"="+old[key])
		}
	}
	if old["DynamicUser"] == "yes" {
		e.refuse("%s has DynamicUser=yes, so zebu cannot run as its user", name)
	}
	if bound := old["BoundBy"]; bound != "" {
		e.refuse("%s would stop together with ZooKeeper: replace its BindsTo with Wants", bound)
	}
	if old["ExecStartPre"]+old["ExecStartPost"] != "" {
		e.note("zebu's unit does not run the ExecStartPre and ExecStartPost of %s", name)
	}
}

// startProgram matches the program in the property ExecStart.
var startProgram = regexp.MustCompile(`path=(/\S*/zebu) `)

// chooseNewUnit takes the package's unit. Each further server of this machine gets a copy of it.
func (j *job) chooseNewUnit(ctx context.Context, e *examination, saved []*plan) error {
	u, err := j.show(ctx, packageUnit)
	if err != nil {
		return err
	}
	if m := startProgram.FindStringSubmatch(u["ExecStart"]); m != nil {
		e.Program = m[1]
	}
	e.NewUnit = packageUnit
	user := slices.IndexFunc(saved, func(p *plan) bool { return p.NewUnit == packageUnit })
	switch {
	case u["LoadState"] != "loaded":
		e.refuse("%s is %s: install zebu's package first", packageUnit, u["LoadState"])
	case user >= 0 && saved[user].OldUnit != e.OldUnit:
		e.NewUnit = "zebu-for-" + strings.ReplaceAll(e.OldUnit, "@", "-")
	case user < 0 && (!u.hasEnded() || j.isEnabled(ctx, packageUnit)):
		e.refuse("%s is in use. If you do not need it, run: systemctl disable --now zebu",
			packageUnit)
	}
	for path := range strings.FieldsSeq(u["DropInPaths"]) {
		if e.NewUnit == packageUnit && path != dropInFile(packageUnit) {
			e.note("%s also applies to zebu, and can override this plan", path)
		}
	}
	return nil
}

func dropInFile(unit string) string { return unitDir + "/" + unit + ".d/migrate.conf" }

const fileHeader = "# Written by 'zebu migrate'. 'zebu migrate --undo' removes this file.\n"

// oldDropIn keeps ZooKeeper from starting, and gives zebu to the units that want ZooKeeper.
func (p *plan) oldDropIn() string {
	return fileHeader + lines(
		"[Unit]",
		"ConditionPathExists=!"+p.switchFile(),
		"Wants="+p.NewUnit,
		"After="+p.NewUnit)
}

func (p *plan) newDropIn() string {
	paths := append([]string{filepath.Dir(p.Config)}, p.Dirs...)
	for _, dir := range p.Dirs {
		// version-2 can be a link to another disk.
		target, err := filepath.EvalSymlinks(versionDir(dir))
		if err == nil && target != versionDir(dir) {
			paths = append(paths, target)
		}
	}
	command := strings.ReplaceAll(unitWords(p.Program, "server", p.Config), "$", "$$")
	text := fileHeader + lines(
		"[Unit]",
		"ConditionPathExists="+p.switchFile(),
		"RequiresMountsFor="+unitWords(paths...),
		"Wants="+strings.Join(p.Needs, " "),
		"After="+strings.Join(p.Needs, " "),
		"",
		"[Service]",
		"User="+strconv.Itoa(p.UID),
		"Group="+strconv.Itoa(p.GID),
		"WorkingDirectory=-"+strings.ReplaceAll(p.WorkDir, "%", "%%"),
		"ExecStart=",
		"ExecStart="+command,
		"ReadWritePaths="+unitWords(paths...),
		"ProtectHome=read-only",
		"LogRateLimitIntervalSec=0", // as in the package's unit, which may be an older one
		"LogRateLimitBurst=100000000")
	if p.UID == 0 {
		text += lines("CapabilityBoundingSet=CAP_DAC_OVERRIDE") // the files may be another user's
	}
	if p.isOnlyIPv4() {
		text += lines("RestrictAddressFamilies=~AF_INET6") // a firewall may cover only IPv4
	}
	return text + lines(p.Inherited...)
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

// writeUnits prepares both units. Nothing changes for ZooKeeper while there is no switch.
func (j *job) writeUnits(ctx context.Context, p *plan) error {
	if err := j.write(dropInFile(p.NewUnit), p.newDropIn(), 0o644); err != nil {
		return err
	}
	if p.NewUnit != packageUnit {
		if err := j.copyPackageUnit(ctx, p.NewUnit); err != nil {
			return fmt.Errorf("copy %s: %w", packageUnit, err)
		}
	}
	if err := j.write(dropInFile(p.OldUnit), p.oldDropIn(), 0o644); err != nil {
		return err
	}
	return j.systemctl(ctx, "daemon-reload")
}

func (j *job) copyPackageUnit(ctx context.Context, name string) error {
	u, err := j.show(ctx, packageUnit)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(u["FragmentPath"])
	if err != nil {
		return err
	}
	return j.write(unitDir+"/"+name, fileHeader+string(text), 0o644)
}

// removeUnits undoes writeUnits. zebu's condition goes last, when nothing wants its unit any more.
func (j *job) removeUnits(ctx context.Context, p *plan) error {
	if j.isEnabled(ctx, p.NewUnit) {
		if err := j.systemctl(ctx, "disable", p.NewUnit); err != nil {
			return err
		}
	}
	paths := []string{dropInFile(p.OldUnit)}
	if p.NewUnit != packageUnit {
		paths = append(paths, unitDir+"/"+p.NewUnit)
	}
	for _, path := range append(paths, dropInFile(p.NewUnit)) {
		if err := removeFile(j.root + path); err != nil {
			return err
		}
	}
	return j.systemctl(ctx, "daemon-reload")
}
