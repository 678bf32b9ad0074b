package migrate

import (
	"context"
	"fmt"
)

// zebu 0.3.0 has given zebu a second unit. A drop-in lets that start only if a file in stateDir
// exists, and another one lets ZooKeeper's unit start only if it does not. This file has what it
// takes to complete or undo such a migration.

// twoUnits is the part of a plan that only 0.3.0 fills in.
type twoUnits struct {
	WasEnabled bool `json:",omitempty"`
	// HasLinks means that disabling OldUnit would remove the unit itself, or an alias.
	HasLinks bool `json:",omitempty"`
}

func (p *plan) hasTwoUnits() bool { return p.NewUnit != p.OldUnit }

func conditionFile(unit string) string { return unitDir + "/" + unit + ".d/migrate.conf" }

func (j *job) switchToSecondUnit(p *plan) error {
	// This file is the last to be written, and the first to be removed.
	if path := conditionFile(p.OldUnit); !exists(j.root + path) {
		return fmt.Errorf("the interrupted run did not write %s", path)
	}
	return j.write(p.switchFile(), fileHeader, 0o644)
}

// setAtBoot enables or disables one of two units, unless ZooKeeper did not start at boot.
func (j *job) setAtBoot(ctx context.Context, p *plan, verb, unit string) error {
	if !p.WasEnabled || (verb == "disable" && p.HasLinks) {
		return nil
	}
	if err := j.systemctl(ctx, verb, unit); err != nil {
		return err
	}
	return j.syncFiles(ctx, j.root+unitDir)
}

// removeSecondUnit removes zebu's condition last, when nothing wants its unit any more.
func (j *job) removeSecondUnit(ctx context.Context, p *plan) error {
	if !p.hasTwoUnits() {
		return nil
	}
	if j.isEnabled(ctx, p.NewUnit) {
		if err := j.systemctl(ctx, "disable", p.NewUnit); err != nil {
			return err
		}
	}
	// If a power cut enabled it again, both servers would start without their conditions.
	if err := j.syncFiles(ctx, j.root+unitDir); err != nil {
		return err
	}
	paths := []string{conditionFile(p.OldUnit)}
	if p.NewUnit != packageUnit {
		paths = append(paths, unitDir+"/"+p.NewUnit)
	}
	for _, path := range append(paths, conditionFile(p.NewUnit)) {
		if err := removeFile(j.root + path); err != nil {
			return err
		}
	}
	return j.reload(ctx)
}
