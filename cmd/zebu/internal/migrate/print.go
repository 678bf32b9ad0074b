package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

// print ignores errors, because a closed terminal must not end a migration halfway.
func (j *job) print(v any, text string) { _ = j.Out.Print(v, text) }

func (j *job) printStep(text string) { j.print(ui.Object{"step": text}, text+"\n") }

func (j *job) printResult(server, text string) { j.print(ui.Object{"serves": server}, text) }

func (j *job) printFailure(ctx context.Context, err error) {
	if ctx.Err() != nil {
		err = errors.New("the command was interrupted")
	}
	j.print(ui.Object{"failure": err.Error()}, fmt.Sprintf("\nFailed: %v\n\n", err))
}

func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return "#" + strconv.Itoa(uid)
}

// shownOptions returns zebu's -D options. Those that may be passwords have no value.
func (e *examination) shownOptions() []string {
	values := e.cfg.Properties()
	shown := []string{}
	for _, define := range e.Define {
		name, _, _ := strings.Cut(define, "=")
		prefix, _, _ := strings.Cut(name, ".")
		if prefix == "zookeeper" || prefix == "jute" || prefix == "zebu" {
			name += "=" + values[name]
		}
		shown = append(shown, "-D"+name)
	}
	slices.Sort(shown)
	return slices.Compact(shown)
}

func (j *job) printPlan(e *examination) error {
	own := e.members.own()
	version := statusreport.ShortVersion(own.Version)
	var b strings.Builder
	row := func(label string, values ...string) {
		for _, value := range values {
			fmt.Fprintf(&b, "%-11s%s\n", label, terminal.Line(value))
			label = ""
		}
	}
	row("Server:", fmt.Sprintf("ZooKeeper %s, %s, process %d, user %s",
		version, own.Role, e.process.PID, userName(e.UID)))
	row("Settings:", append([]string{e.Config}, e.shownOptions()...)...)
	row("Data:", strings.Join(e.Dirs, " and ")+", "+ui.Bytes(e.dataBytes))
	if e.OldUnit != "" {
		row("Plan:",
			"stop "+e.OldUnit,
			"copy the data to "+e.Copy,
			"start zebu in "+e.NewUnit+", with this user, these settings and this data")
		if e.holds {
			row("", "hold the package zookeeper, because purging it would delete the data")
		}
	}
	for _, text := range e.notes {
		row("Note:", text)
	}
	for _, text := range e.obstacles {
		row("Obstacle:", text)
	}
	isReady, steps := len(e.obstacles) == 0, ""
	if isReady {
		row("Verdict:", "ready")
	} else {
		row("Verdict:", "not ready")
	}
	if isReady && e.OldUnit == "" {
		install, err := j.installOptions(e)
		if err != nil {
			return fmt.Errorf("save the -D options: %w", err)
		}
		steps = e.manualSteps(install)
	}
	j.print(ui.Object{
		"ready":       isReady,
		"version":     version,
		"role":        own.Role,
		"pid":         e.process.PID,
		"user":        userName(e.UID),
		"config":      e.Config,
		"options":     e.shownOptions(),
		"dirs":        e.Dirs,
		"copy":        e.Copy,
		"oldUnit":     e.OldUnit,
		"newUnit":     e.NewUnit,
		"notes":       append([]string{}, e.notes...),
		"obstacles":   append([]string{}, e.obstacles...),
		"manualSteps": steps,
	}, b.String()+"\n"+steps)
	return nil
}

func shellLine(words ...string) string {
	var quoted []string
	for _, word := range words {
		quoted = append(quoted, terminal.ShellWord(word))
	}
	return strings.Join(quoted, " ")
}

// installOptions returns the commands that write the options file. If an option may be a password,
// they take the text from a private temporary file, so that it is never printed.
func (j *job) installOptions(e *examination) (string, error) {
	install := func(from string) string {
		return shellLine("install", "-m", "600", "-o", strconv.Itoa(e.UID), from, e.optionsFile())
	}
	shown := e.shownOptions()
	isHidden := func(define string) bool { return !slices.Contains(shown, "-D"+define) }
	if !slices.ContainsFunc(e.Define, isHidden) {
		return install("/dev/stdin") + " <<'END'\n" + e.optionsText() + "END", nil
	}
	f, err := os.CreateTemp(j.root, "zebu-options-")
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(e.optionsText())
	path := ui.AbsPath(f.Name())
	return install(path) + "\n" + shellLine("rm", path), errors.Join(err, f.Close())
}

// manualSteps returns a script for root.
func (e *examination) manualSteps(installOptions string) string {
	pid, uid, gid := strconv.Itoa(e.process.PID), strconv.Itoa(e.UID), strconv.Itoa(e.GID)
	text := lines(
		"# ZooKeeper has no systemd unit, so run these steps as root. Stop if one fails.",
		"# 1. Give zebu the same options.",
		installOptions,
		"# 2. Disable whatever starts or restarts ZooKeeper. Then stop it.",
		"kill "+pid,
		"while [ -e /proc/"+pid+"/exe ]; do sleep 1; done",
		"# 3. Copy the data.")
	for _, command := range append(e.copyCommands(e.Copy), syncCommand(e.Copy)) {
		text += lines(shellLine(command...))
	}
	var addrs []string
	for i := range e.members {
		addrs = append(addrs, e.members[i].Address)
	}
	text += lines(
		"# 4. Start zebu. Use this command wherever ZooKeeper was started.",
		shellLine("cd", e.WorkDir),
		shellLine("setsid", "-f", "setpriv", "--reuid", uid, "--regid", gid, "--init-groups",
			e.Program, "server", e.Config)+" >>/var/log/zebu.log 2>&1",
		"# 5. Repeat this until all servers are serving without lag.",
		shellLine(e.Program, "status", "--config", e.Config, "--server", strings.Join(addrs, ",")))
	if e.LacksSnapshot {
		text += lines("# 6. When zebu is serving, delete the last two lines of the file " +
			"from step 1.")
	}
	if e.holds {
		text += lines(
			"# Purging ZooKeeper's package deletes the data. Hold it until you move the data or",
			"# roll back.",
			"apt-mark hold zookeeper")
	}
	text += lines("# To roll back, stop zebu, remove the file from step 1, and start ZooKeeper.")
	if is34(e.Version) && e.cfg.Distributed() {
		text += lines(
			"# First check that zoo.cfg still has the server lines, and no dynamicConfigFile.",
			"# Otherwise ZooKeeper 3.4 runs standalone, and accepts writes of its own.")
	}
	for line := range strings.Lines(toolAdvice(e.cfg)) {
		text += "# " + line
	}
	return text
}

// printNextSteps says what to do after a server has been replaced.
func (j *job) printNextSteps(ctx context.Context, p *plan) error {
	m, c, err := j.askMembers(context.WithoutCancel(ctx), p)
	if err != nil {
		return err
	}
	if !serves(m.own()) || !isZebu(m.own()) {
		return fmt.Errorf("zebu has replaced this server, but is not serving: see 'systemctl "+
			"status %s', or run 'zebu migrate --undo'", terminal.ShellWord(p.NewUnit))
	}
	advice := toolAdvice(c) + p.machineAdvice()
	if exists(j.root + holdFile) {
		advice += lines(
			"  - The package zookeeper is held, because purging it deletes "+packageDir+".",
			"    Do not override that, or run 'apt-mark unhold', while the data is there.")
	}
	result := ui.Object{"serves": "zebu", "copy": p.Copy, "advice": advice}
	text := lines("",
		fmt.Sprintf("zebu is serving as %s. To roll back, run 'zebu migrate --undo'.",
			m.own().Role),
		p.unitAdvice())
	if !vfs.SameFile(connect.LocalFile(), p.Config) {
		text += lines("zebu's commands need " + shellLine("--config", p.Config) + ".")
	}
	isSilent := func(s statusreport.Server) bool { return !serves(&s) }
	switch next := m.next(); {
	case next != nil:
		result["next"] = next.Address
		text += fmt.Sprintf("Next, run 'zebu migrate' on the host of %s (%s).\n",
			next.Address, next.Role)
	case len(m) < len(c.Quorum.Config.Members), slices.ContainsFunc(m, isSilent):
		text += lines("Some members do not respond, and may still run ZooKeeper.")
	default:
		text += lines("All members run zebu. Next, run 'zebu doctor --production'.")
	}
	j.print(result, text+"\n"+advice)
	return nil
}

func (p *plan) unitAdvice() string {
	switch {
	case p.hasTwoUnits():
		return fmt.Sprintf("From now on, stop and restart %s in place of %s.", p.NewUnit, p.OldUnit)
	case p.AliasTarget == "":
		return fmt.Sprintf("Stop and restart %s as before.", p.OldUnit)
	}
	return fmt.Sprintf("Stop and restart %s as before, or as %s.", p.OldUnit, packageUnit)
}

// machineAdvice says what is left to do on this machine.
func (p *plan) machineAdvice() string {
	variables := unitWords("ZOOCFGDIR="+filepath.Dir(p.Config), "ZOOCFG="+filepath.Base(p.Config))
	text := lines("",
		"On this host:",
		"  - For backups, enter these lines in 'systemctl edit zebu-backup', and then run",
		"    'systemctl enable --now zebu-backup.timer'. zebu-backup-follow needs them too:",
		"      [Service]",
		"      User="+strings.TrimPrefix(userName(p.UID), "#"),
		"      Environment="+variables,
		"  - Change -D options in "+p.optionsFile()+" from now on.",
		"  - Keep ZooKeeper's packages: an upgrade can restart zebu, and a removal can stop it.",
		"    To uninstall them, see docs/reference/migration.md#moving-to-zebus-own-unit.")
	if exists(p.Copy) {
		text += lines("  - Delete " + terminal.Line(p.Copy) + " when you have a backup.")
	}
	return text
}

// toolAdvice says where the commands work that use the local socket or the AdminServer.
func toolAdvice(c *conf.Config) string {
	const tools = "'zebu backup', 'zebu events', 'zebu top' and 'zebu move-leader'"
	text := lines(tools + " need:")
	if c.Admin.Socket {
		text = lines(
			tools+" reach this server",
			"from this host, as root or the server's user. Other users, other hosts and the",
			"console need:")
	}
	if !c.Admin.Enabled {
		text += lines(
			"  - the AdminServer, which is off as it was with ZooKeeper. Before you set",
			"    admin.enableServer=true in zoo.cfg, see docs/reference/adminserver.md.")
	}
	if c.Auth.SuperDigest+c.Auth.X509SuperUser != "" {
		return text + lines("  - your super user in --auth or CLIENT_JVMFLAGS.")
	}
	return text + lines(
		"  - a super user. Set DigestAuthenticationProvider.superDigest as",
		"    docs/security.md shows.")
}
