package migrate

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

const (
	// packageDir is deleted when Debian's package zookeeper is purged.
	packageDir = "/var/lib/zookeeper"
	// holdFile exists if the hold on that package is this command's, and not the operator's.
	holdFile = "/etc/apt/apt.conf.d/zebu-migrate"
)

// aptHook is the content of holdFile. apt removes a held package if its prompt is confirmed.
const aptHook = `// zebu migrate keeps apt from removing the package whose directory has the data.
DPkg::Tools::Options::/usr/bin/awk::Version "2";
DPkg::Pre-Install-Pkgs { "/usr/bin/awk '/^zookeeper .*REMOVE/ { n++ } END { exit n }' || ` +
	`{ echo 'zebu has its data in ` + packageDir + `: move it, or run zebu migrate --undo. To ` +
	`remove the package anyway, delete ` + holdFile + `' >&2; exit 1; }"; };
`

// usesPackageDir reports whether a purge would take the server's data away.
func (j *job) usesPackageDir(p *plan) bool {
	dirs := p.Dirs
	if c, err := p.load(); err == nil { // the data may have moved
		dirs = dataDirs(c)
	}
	isInside := func(dir string) bool { return strings.HasPrefix(dir+"/", j.root+packageDir+"/") }
	return slices.ContainsFunc(dirs, func(dir string) bool {
		target, _ := filepath.EvalSymlinks(dir)
		return isInside(dir) || isInside(target)
	})
}

// packageState returns false twice if there is no such package, or no dpkg.
func (j *job) packageState(ctx context.Context) (isHeld, canHold bool) {
	status, _ := j.run(ctx, "dpkg-query", "-W", "-f=${db:Status-Abbrev}", "zookeeper")
	isHeld = strings.HasPrefix(status, "h")
	return isHeld, len(status) > 1 && status[1] != 'n' && !isHeld
}

func (j *job) needsHold(ctx context.Context, p *plan) bool {
	if !j.usesPackageDir(p) {
		return false
	}
	_, canHold := j.packageState(ctx)
	return canHold
}

// hold only warns of a failure, which is common while another process has dpkg's lock.
func (j *job) hold(ctx context.Context, p *plan) {
	if !j.needsHold(ctx, p) {
		return
	}
	j.printStep("Holding the package zookeeper")
	err := j.write(holdFile, aptHook, 0o644)
	if err == nil {
		_, err = j.run(ctx, "apt-mark", "hold", "zookeeper")
	}
	if isHeld, _ := j.packageState(context.WithoutCancel(ctx)); err != nil && !isHeld {
		note := "The package is not held, and purging it deletes the data. Run 'zebu migrate' " +
			"again later: " + errors.Join(err, removeFile(j.root+holdFile)).Error()
		j.print(ui.Object{"note": note}, terminal.Line(note)+"\n")
	}
}

// releaseHold ends this command's hold unless a migrated server needs it. undone may be nil.
func (j *job) releaseHold(ctx context.Context, undone *plan) error {
	if !exists(j.root + holdFile) {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // an interrupted query would look like a released hold
	saved, err := j.savedPlans()
	isAtRisk := func(p *plan) bool {
		return (undone == nil || p.Config != undone.Config) && j.usesPackageDir(p)
	}
	if err != nil || slices.ContainsFunc(saved, isAtRisk) {
		return err
	}
	if isHeld, _ := j.packageState(ctx); isHeld {
		j.printStep("Releasing the hold on the package zookeeper")
		if _, err := j.run(ctx, "apt-mark", "unhold", "zookeeper"); err != nil {
			return err
		}
	}
	return removeFile(j.root + holdFile)
}
