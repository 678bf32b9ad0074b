package migrate

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"zebu/conf"
	"zebu/conf/checklist"
	"zebu/conf/jaas"
	"zebu/conf/javaopt"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/server/configcheck"
	"zebu/storage/filenames"
)

// examination is a plan with the reasons for its verdict.
type examination struct {
	plan
	process   *process
	cfg       *conf.Config // as zebu would have it
	members   members
	dataBytes int64
	holds     bool // the migration holds Debian's package
	obstacles []string
	notes     []string
}

func (e *examination) refuse(format string, args ...any) {
	e.obstacles = append(e.obstacles, fmt.Sprintf(format, args...))
}

func (e *examination) note(format string, args ...any) {
	e.notes = append(e.notes, fmt.Sprintf(format, args...))
}

// examine makes the plan for a running ZooKeeper. It changes nothing.
func (j *job) examine(ctx context.Context, zk *process, saved []*plan) (*examination, error) {
	e, err := j.newExamination(zk)
	if err != nil {
		return nil, err
	}
	e.checkProcess()
	e.checkUnchanged()
	e.checkSameSettings()
	if err := e.checkPorts(); err != nil {
		return nil, err
	}
	m, _, err := j.askMembers(ctx, &e.plan)
	if err != nil {
		return nil, err
	}
	if err := e.adaptToRelease(m); err != nil {
		return nil, err
	}
	e.checkStart()
	e.checkLogs()
	e.checkSpace()
	if err := j.examineUnits(ctx, e, saved); err != nil {
		return nil, err
	}
	if e.isOnlyIPv4() && e.OldUnit == "" {
		e.note("unlike this ZooKeeper, zebu also listens on IPv6: check your firewall first")
	}
	return e, j.examineEnsemble(ctx, e)
}

func (j *job) newExamination(zk *process) (_ *examination, err error) {
	if zk.config == "" {
		return nil, fmt.Errorf("process %d runs without a zoo.cfg: stop it, and pass its "+
			"arguments and -D options to 'zebu server'", zk.PID)
	}
	if zk.hasOwnNetwork || (exists(zk.root+zk.config) && !zk.sees(zk.config)) {
		return nil, fmt.Errorf("process %d runs in a container: replace the image instead; see "+
			"docs/install.md#containers", zk.PID)
	}
	name := fmt.Sprintf("zookeeper-%s-%d", time.Now().UTC().Format("20060102T150405Z"), zk.PID)
	e := &examination{process: zk}
	e.plan = plan{
		Config:  zk.config,
		Define:  slices.DeleteFunc(slices.Clone(zk.Define), isOnlyForJava),
		WorkDir: zk.workDir,
		UID:     zk.uid,
		GID:     zk.gid,
		Copy:    filepath.Join(ui.AbsPath(j.CopyTo), name),
	}
	if e.Program, err = os.Executable(); err != nil {
		return nil, err
	}
	if e.cfg, err = e.load(); err != nil {
		return nil, err
	}
	e.Dirs, e.RanWithoutProvider = dataDirs(e.cfg), !e.cfg.Metrics.Prometheus
	return e, nil
}

// isOnlyForJava reports whether a property is for JMX or for Java's loggers. Unknown ones are kept,
// because a JAAS file can refer to any.
func isOnlyForJava(define string) bool {
	prefixes := []string{
		"com.sun.management.", "zookeeper.jmx.", "log4j", "logback.",
		"zookeeper.log.", "zookeeper.root.logger",
	}
	return slices.ContainsFunc(prefixes, func(prefix string) bool {
		return strings.HasPrefix(define, prefix)
	})
}

// sees reports whether a path means the same file for the process as for this command.
func (p *process) sees(path string) bool {
	target, err := filepath.EvalSymlinks(path)
	return err == nil && vfs.SameFile(target, p.root+target)
}

// clockSlack covers that Linux gives the time of its boot in whole seconds.
const clockSlack = 2 * time.Second

// checkProcess looks for reasons why the plan might not have what is in effect.
func (e *examination) checkProcess() {
	zk := e.process
	for _, dir := range e.Dirs {
		if !zk.sees(filenames.Dir(dir)) {
			e.refuse("ZooKeeper does not use %s as this command sees it. If its unit has "+
				"PrivateTmp, stopping it deletes the data", filenames.Dir(dir))
		}
		target, _ := filepath.EvalSymlinks(filenames.Dir(dir))
		if checklist.IsTemporary(dir) || checklist.IsTemporary(target) {
			e.note("%s is in a temporary directory, so a reboot or a cleanup job can delete the "+
				"data: move it, and change dataDir or dataLogDir", dir)
		}
	}
	for _, option := range zk.Java {
		if javaopt.NamesFile(option) {
			e.refuse("Java read additional options from a file (%s): start ZooKeeper with them "+
				"on its command line first", option)
		}
		isAgent := strings.HasPrefix(option, "-javaagent:")
		if isAgent || strings.HasPrefix(option, "-Dcom.sun.management.jmxremote.port=") {
			name, _, _ := strings.Cut(option, "=")
			e.note("zebu has no JMX and no Java agents (%s): see docs/reference/metrics.md", name)
		}
	}
	for _, text := range slices.Concat(e.Define, e.Dirs, []string{e.Config, e.WorkDir}) {
		if strings.ContainsFunc(text, unicode.IsControl) {
			name, _, _ := strings.Cut(text, "=")
			e.refuse("%q has a control character", name)
		}
	}
}

// checkUnchanged looks for files that have been edited since ZooKeeper has read them.
func (e *examination) checkUnchanged() {
	check := func(path string, read time.Time) {
		if info, err := os.Stat(path); err == nil && info.ModTime().After(read.Add(clockSlack)) {
			e.refuse("%s has changed since ZooKeeper started, so it may not be in effect: restart "+
				"ZooKeeper first", path)
		}
	}
	q, read := &e.cfg.Quorum, e.process.started
	check(filepath.Join(e.cfg.DataDir, "myid"), read)
	check(jaas.PathOf(e.cfg.Auth.JAASFile), read)
	// With reconfigEnabled, ZooKeeper itself writes each dynamic file, and then zoo.cfg.
	dynamic, err := os.Stat(q.DynamicFile)
	if q.Reconfig && err == nil && dynamic.ModTime().After(read) {
		read = dynamic.ModTime()
		e.note("ZooKeeper rewrites zoo.cfg, so edits since its start cannot be detected. If " +
			"there are any, zebu will use them")
	}
	check(q.DynamicFile, read)
	check(e.Config, read)
}

// checkSameSettings finds settings that only zebu would have. It reads java.env, and ZooKeeper does
// so only if zkServer.sh has started it.
func (e *examination) checkSameSettings() {
	running, _ := conf.Inspect(conf.Options{File: e.Config, Define: e.process.Define})
	values := map[string]string{}
	for _, v := range running.Values() {
		values[v.Key] = v.Value
	}
	for _, v := range e.cfg.Values() {
		isFromFile := v.Source.Kind == conf.FromFile && v.Source.File != e.optionsFile()
		hasEffect := !strings.HasPrefix(v.Key, "zookeeper.")
		if isFromFile && hasEffect && values[v.Key] != v.Value {
			e.refuse("%v: zebu would use %s, but the running ZooKeeper does not: remove it, or "+
				"restart ZooKeeper with it", v.Source, v.Key)
		}
	}
}

const adminKey = "admin.enableServer"

// checkPorts keeps closed what ZooKeeper has not opened. The AdminServer is on by default, but
// ZooKeeper runs without it if Jetty is missing.
func (e *examination) checkPorts() (err error) {
	isOpen := func(port int) bool { return slices.Contains(e.process.ports, port) }
	if admin := &e.cfg.Admin; (admin.Enabled || e.isUnset(adminKey)) && !isOpen(admin.Addr.Port) {
		e.Define = append(e.Define, "zookeeper."+adminKey+"=false")
		if e.cfg, err = e.load(); err != nil {
			return err
		}
	}
	for _, port := range e.cfg.Ports() {
		dependsOnRole := strings.HasPrefix(port.Key, "server.") || port.Key == "observerMasterPort"
		if !dependsOnRole && !isOpen(port.Addr.Port) {
			e.refuse("zebu would open port %d (%s), on which ZooKeeper does not listen. Unless "+
				"it is still starting, turn that port off in zoo.cfg", port.Addr.Port, port.Key)
		}
	}
	return nil
}

// checkStart is 'zebu config check'.
func (e *examination) checkStart() {
	result := configcheck.Check(e.sources())
	for _, err := range result.Errors {
		e.refuse("%v", err)
	}
	for _, w := range result.Config.Warnings() {
		switch {
		case configcheck.IsPortInUse(w):
		case configcheck.IsLost(w): // ZooKeeper lacks it too, because zebu gets all that it has
		case strings.HasPrefix(w.Message, "not supported"):
			e.refuse("%v. Restart ZooKeeper without it first", w)
		case w.Severity == conf.Serious:
			e.note("%v", w)
		}
	}
	if note := configcheck.AdminPasswordNote(result.Config); note != "" {
		e.note("%s", note)
	}
}

// checkLogs says that ZooKeeper's log files end. The plan has none of the options for them.
func (e *examination) checkLogs() {
	o := e.sources()
	o.Define = e.process.Define
	running, _ := conf.Inspect(o)
	if !slices.ContainsFunc(running.Warnings(), configcheck.IsUnwrittenLog) {
		return
	}
	e.note("zebu logs to standard error, and does not write ZooKeeper's log files")
	if e.cfg.Audit && e.cfg.AuditFile.Path == "" {
		e.note("audit logs also go to standard error, unless you set zebu.audit.file")
	}
}

// spareBytes must be free after the copy, in case the server writes to the same disk.
const spareBytes = 256 << 20

func (e *examination) checkSpace() {
	for _, dir := range e.Dirs {
		e.dataBytes += vfs.DiskUsage(filenames.Dir(dir) + "/")
		if strings.HasPrefix(e.Copy, filenames.Dir(dir)+"/") {
			e.refuse("--copy-to is inside the data directory %s", filenames.Dir(dir))
		}
	}
	if err := vfs.CheckDir(e.Copy); err != nil {
		e.refuse("--copy-to: %v", err)
	}
	dir := e.Copy
	for !exists(dir) {
		dir = filepath.Dir(dir)
	}
	if free := vfs.FreeBytes(dir); free >= 0 && free < e.dataBytes+spareBytes {
		e.refuse("the copy needs %s, but %s has %s free: choose another directory with --copy-to",
			ui.Bytes(e.dataBytes+spareBytes), dir, ui.Bytes(free))
	}
}

// examineEnsemble is 'zebu doctor'.
func (j *job) examineEnsemble(ctx context.Context, e *examination) error {
	t, err := j.target(&e.plan, e.cfg)
	if err != nil {
		return err
	}
	report := j.doctor(ctx, t, e.sources(), j.MaxNodes)
	e.members = j.newMembers(e.cfg, report.Servers)
	for _, f := range report.EnsembleObstacles() {
		e.refuse("%s. %s", strings.Join(f.Details, "; "), f.Hint)
	}
	if c := report.Members; c != nil && e.cfg.Distributed() && !hasSameVoters(e.cfg, c) {
		e.refuse("the ensemble has different voters from %s: correct its server lines", e.Config)
	}
	if report.Migration.IsPartial {
		e.note("the sizes and ACLs of some nodes were not examined: see --max-nodes, and " +
			"--auth or CLIENT_JVMFLAGS")
	}
	if err := e.members.checkQuorumOfOthers(e.cfg); err != nil {
		e.refuse("%v", err)
	}
	if isAlone(e.cfg) {
		e.note("there is no other voter, so clients have no service while the data is copied")
	} else if next := e.members.next(); next != nil && e.members.own().Role == status.Leader {
		e.note("this server is the leader, and should be migrated last, because stopping a "+
			"leader interrupts all clients. Begin with %s", next.Address)
	}
	return ctx.Err()
}
