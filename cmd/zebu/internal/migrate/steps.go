package migrate

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/internal/sys/vfs"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
)

// step is a change that can be made twice. If it has a text, that is printed first.
type step struct {
	text string
	do   func() error
}

func (j *job) perform(ctx context.Context, steps ...step) error {
	for _, s := range steps {
		if err := ctx.Err(); err != nil {
			return err
		}
		if s.text != "" {
			j.printStep(s.text)
		}
		if err := s.do(); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) isSwitched(p *plan) bool { return exists(j.root + p.switchFile()) }

// toZebu replaces ZooKeeper, or does what is left of that.
func (j *job) toZebu(ctx context.Context, p *plan, l lock) error {
	if err := j.save(p, replacing); err != nil {
		return err
	}
	j.hold(ctx, p)
	if !j.isSwitched(p) {
		err := j.perform(ctx,
			step{"Preparing " + p.NewUnit, p.writeOptions},
			step{"", func() error { return l.check(ctx) }},
			step{"Stopping " + p.OldUnit, func() error { return j.stop(ctx, p.OldUnit) }},
			step{"", func() error { return j.awaitServerExit(ctx, p) }},
			step{"", func() error { return j.copyData(ctx, p) }},
			step{"", func() error { return j.writeSwitch(p) }})
		if err != nil {
			return err
		}
	}
	p.WasCopied = true
	return j.perform(ctx,
		step{"", func() error { return j.reload(ctx) }},
		step{"", func() error { return j.stopLateZooKeeper(ctx, p) }},
		step{"Starting " + p.NewUnit, func() error { return j.start(ctx, p, p.NewUnit) }},
		step{"", p.removeTrustLines},
		step{"", func() error { return j.setAtBoot(ctx, p, "enable", p.NewUnit) }},
		step{"", func() error { return j.setAtBoot(ctx, p, "disable", p.OldUnit) }},
		step{"", func() error { return j.save(p, replaced) }})
}

func (j *job) writeSwitch(p *plan) error {
	if p.hasTwoUnits() {
		return j.switchToSecondUnit(p)
	}
	if err := j.writeAlias(p); err != nil {
		return err
	}
	return j.write(p.switchFile(), p.DropIn, 0o644)
}

// stopLateZooKeeper stops a ZooKeeper that something, such as configuration management, has started
// again before systemd knew of the switch.
func (j *job) stopLateZooKeeper(ctx context.Context, p *plan) error {
	running, err := j.zooKeepers()
	if !slices.ContainsFunc(running, func(zk *process) bool { return zk.config == p.Config }) {
		return err
	}
	if err := j.stop(ctx, p.OldUnit); err != nil {
		return err
	}
	return j.awaitServerExit(ctx, p)
}

// toZooKeeper makes ZooKeeper serve, from any step of toZebu. The plan and the options stay.
func (j *job) toZooKeeper(ctx context.Context, p *plan, l lock) error {
	if err := j.save(p, goingBack); err != nil {
		return err
	}
	if j.isSwitched(p) {
		err := j.perform(ctx,
			step{"", p.checkDataForZooKeeper}, // zebu keeps running if it is the only one that can
			step{"", func() error { return j.setAtBoot(ctx, p, "enable", p.OldUnit) }},
			step{"", func() error { return l.check(ctx) }},
			step{"Stopping " + p.NewUnit, func() error { return j.stop(ctx, p.NewUnit) }},
			step{"", func() error { return inuse.CheckLocks(p.Dirs...) }},
			step{"", p.checkDataForZooKeeper},
			step{"", func() error { return removeFile(j.root + p.switchFile()) }})
		if err != nil {
			return err
		}
	}
	if err := j.removeAlias(p); err != nil {
		return err
	}
	if err := j.reload(ctx); err != nil {
		return err
	}
	if !j.zooKeeperRuns(ctx, p) {
		// The unit of a script in /etc/init.d stays active after its server has ended.
		if err := j.stop(ctx, p.OldUnit); err != nil {
			return err
		}
		if err := j.awaitServerExit(ctx, p); err != nil {
			return err
		}
	}
	return j.perform(ctx,
		step{"Starting " + p.OldUnit, func() error { return j.start(ctx, p, p.OldUnit) }})
}

// endLimit is how long Java may take to end after a script has sent it a signal.
const endLimit = 30 * time.Second

// awaitServerExit waits until no server runs on the data. Its unit may stop earlier.
func (j *job) awaitServerExit(ctx context.Context, p *plan) error {
	ctx, cancel := context.WithTimeout(ctx, endLimit)
	defer cancel()
	for {
		err := j.checkUnused(p.Dirs)
		if err == nil || !sleep.For(ctx, pollInterval) {
			return err
		}
	}
}

// cleanUp removes the files of a migration, except a complete copy of the data.
func (j *job) cleanUp(ctx context.Context, p *plan) error {
	return j.perform(ctx,
		step{"", func() error { return j.removeSecondUnit(ctx, p) }},
		step{"", func() error { return j.removeAlias(p) }},
		step{"", p.removeOptions},
		step{"", func() error { return vfs.RemoveAll(p.partialCopy()) }},
		step{"", func() error { return j.releaseHold(ctx, p) }},
		step{"", func() error { return removeFile(j.root + p.file()) }})
}

func (j *job) start(ctx context.Context, p *plan, unit string) error {
	if err := j.systemctl(ctx, "start", "--no-block", unit); err != nil {
		return err
	}
	return j.awaitSync(ctx, p, unit)
}

// zooKeeperRuns reports whether ZooKeeper runs and is not about to stop.
func (j *job) zooKeeperRuns(ctx context.Context, p *plan) bool {
	u, err := j.show(ctx, p.OldUnit)
	running, _ := j.zooKeepers()
	isOwn := func(zk *process) bool { return zk.unit == p.OldUnit }
	return err == nil && u.isActive() && slices.ContainsFunc(running, isOwn)
}

func (p *plan) optionsText() (text string) {
	for _, define := range p.Define {
		text += "-D" + define + "\n"
	}
	if p.LacksSnapshot {
		text += trustLines
	}
	return text
}

// writeOptions keeps an existing file, which the operator may have edited since the migration.
func (p *plan) writeOptions() error {
	if !exists(p.optionsFile()) {
		if err := replaceFile(p.optionsFile(), fileHeader+p.optionsText(), 0o600); err != nil {
			return err
		}
	}
	return vfs.Chown(p.optionsFile(), p.UID, p.GID)
}

func (p *plan) removeOptions() error {
	if p.hasEditedOptions() {
		return nil
	}
	return removeFile(p.optionsFile())
}

func (p *plan) partialCopy() string { return p.Copy + ".partial" }

// copyCommands copy zoo.cfg and the data into a new directory.
func (p *plan) copyCommands(to string) [][]string {
	commands := [][]string{
		{"mkdir", "-p", filepath.Dir(to)},
		{"mkdir", "-m", "700", to},
		{"cp", "-p", p.Config, to},
	}
	names := []string{"dataDir", "dataLogDir"}
	for i, dir := range p.Dirs {
		parent := filepath.Join(to, names[i])
		commands = append(commands,
			[]string{"mkdir", parent},
			[]string{"cp", "-aH", filenames.Dir(dir), parent})
	}
	return commands
}

func syncCommand(path string) []string { return []string{"sync", "-f", path} }

// syncFiles makes what other programs have written to the file system of path durable.
func (j *job) syncFiles(ctx context.Context, path string) error {
	_, err := j.run(ctx, syncCommand(path)...)
	return err
}

func (j *job) makeCopy(ctx context.Context, p *plan, to string) error {
	for _, command := range p.copyCommands(to) {
		if _, err := j.run(ctx, command...); err != nil {
			return err
		}
	}
	return j.syncFiles(ctx, to)
}

func (j *job) copyData(ctx context.Context, p *plan) error {
	if p.WasCopied || exists(p.Copy) {
		return nil
	}
	j.printStep("Copying the data to " + p.Copy)
	if err := vfs.RemoveAll(p.partialCopy()); err != nil {
		return err
	}
	if err := j.makeCopy(ctx, p, p.partialCopy()); err != nil {
		_ = vfs.RemoveAll(p.partialCopy()) // it may have filled the disk that ZooKeeper needs
		return err
	}
	if err := j.checkUnused(p.Dirs); err != nil {
		return fmt.Errorf("ZooKeeper was restarted during the copy: %w", err)
	}
	if err := vfs.Guarded.Rename(p.partialCopy(), p.Copy); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(p.Copy))
}

// checkDataForZooKeeper returns an error if ZooKeeper must not start on the current data.
func (p *plan) checkDataForZooKeeper() error {
	c, err := p.load()
	if err != nil {
		return err
	}
	dir := filenames.Dir(c.DataDir)
	if exists(filepath.Join(dir, filenames.KeysBegun)) {
		return fmt.Errorf("the etcd API has been enabled, so ZooKeeper may be unable to read %s: "+
			"convert the data as described in docs/replace-zookeeper.md#rolling-back", dir)
	}
	if err := p.checkRelease(c); err != nil {
		return err
	}
	// The check fails while zebu runs, and is repeated when it has stopped.
	damage, _ := datadir.Check(c)
	if damage != "" || exists(filepath.Join(dir, filenames.Incomplete)) {
		return fmt.Errorf("the history in %s is incomplete, and ZooKeeper would vote with it: "+
			"let zebu resync from the leader first, or see docs/recovery.md", dir)
	}
	_, newest, err := storedConfigs(c)
	if err == nil && newest != c.Quorum.LastSeen && !hasSameVoters(c, newest) {
		return fmt.Errorf("ZooKeeper would start with outdated voters: first give %s the server "+
			"lines of %s/lastSeenConfig", p.Config, dir)
	}
	return err
}
