package migrate

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/conf/jaas"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
)

const (
	stateDir = "/etc/zebu-migrate"
	unitDir  = "/etc/systemd/system"
	// packageUnit is the unit of zebu's packages.
	packageUnit = "zebu.service"
)

// phase says how far a migration has come.
type phase string

const (
	replacing phase = "replacing"
	replaced  phase = "replaced"
	goingBack phase = "going back"
)

// plan has all that the steps need. It is saved as JSON, and later releases must read it.
type plan struct {
	Phase   phase
	Config  string   // the path of zoo.cfg
	Define  []string // zebu's system properties, as "name=value"
	Dirs    []string // dataDir, and dataLogDir if that is another directory
	WorkDir string
	UID     int
	GID     int
	Copy    string // the directory for the copy of the data
	// WasCopied stays true if the operator deletes the copy.
	WasCopied bool

	Version       string // ZooKeeper's; plans of 0.4.0 and earlier have none
	IsVendorBuild bool   // plans of 0.6.0 and earlier do not say
	LacksSnapshot bool   // zebu has not started yet, and will find only logs
	// RanWithoutProvider says that ZooKeeper did not load the Prometheus provider, so it may lack
	// it. Plans of 0.9.0 and earlier do not say.
	RanWithoutProvider bool

	OldUnit     string // "" if ZooKeeper has no unit of its own
	NewUnit     string // the one that runs zebu; only in a plan of 0.3.0 is it not OldUnit
	Program     string // zebu's
	DropIn      string // the text for OldUnit
	AliasTarget string // the file of OldUnit, or "" if that does not get the name packageUnit
	twoUnits
}

// file hides a plan with one unit from 0.3.0, whose --undo would delete that unit.
func (p *plan) file() string {
	if p.hasTwoUnits() {
		return stateDir + "/" + p.OldUnit + ".json"
	}
	return stateDir + "/" + p.OldUnit + ".plan"
}

// switchFile exists while zebu takes ZooKeeper's place.
func (p *plan) switchFile() string {
	if p.hasTwoUnits() {
		return stateDir + "/" + p.OldUnit + ".replaced"
	}
	return unitDir + "/" + p.OldUnit + ".d/" + dropInName
}

// optionsFile is where package conf finds further system properties.
func (p *plan) optionsFile() string { return p.Config + ".options" }

// sources returns the sources of zebu's configuration. The service has none of this command's
// variables.
func (p *plan) sources() conf.Options {
	o := conf.Options{File: p.Config, Env: func(string) string { return "" }}
	if !p.hasEditedOptions() {
		o.Define = p.Define
	}
	if p.LacksSnapshot {
		o.Define = append(slices.Clone(o.Define), trustEmpty)
	}
	return o
}

// hasEditedOptions reports whether the operator has changed the file that a saved plan has written.
func (p *plan) hasEditedOptions() bool {
	text, err := os.ReadFile(p.optionsFile())
	written := strings.TrimSuffix(fileHeader+p.optionsText(), trustLines)
	return p.Phase != "" && err == nil && strings.TrimSuffix(string(text), trustLines) != written
}

// isOnlyIPv4 reads the property as Java does: the last value counts, in any case.
func (p *plan) isOnlyIPv4() bool {
	for _, define := range slices.Backward(p.Define) {
		if value, ok := strings.CutPrefix(define, "java.net.preferIPv4Stack="); ok {
			return strings.EqualFold(value, "true")
		}
	}
	return false
}

// load reads zebu's configuration, even if it has errors.
func (p *plan) load() (*conf.Config, error) {
	c, errs := conf.Inspect(p.sources())
	if c.DataDir == "" && len(errs) > 0 {
		return nil, errs
	}
	jaasFile := jaas.PathOf(c.Auth.JAASFile)
	for _, path := range []string{c.DataDir, c.DataLogDir, c.Quorum.DynamicFile, jaasFile} {
		isRelative := path != "" && !filepath.IsAbs(path) && exists(filepath.Join(p.WorkDir, path))
		if isRelative && !vfs.SameFile(".", p.WorkDir) {
			return nil, fmt.Errorf("%s has the relative path %s: run the command in the "+
				"server's working directory, %s", p.Config, path, p.WorkDir)
		}
	}
	return c, nil
}

func dataDirs(c *conf.Config) []string {
	return slices.Compact([]string{ui.AbsPath(c.DataDir), ui.AbsPath(c.DataLogDir)})
}

// save stores a plan in a phase. Only root may read it, because properties can be passwords.
func (j *job) save(p *plan, now phase) error {
	p.Phase = now
	text, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return j.write(p.file(), string(text)+"\n", 0o600)
}

// savedPlans returns the plans of all servers of this machine.
func (j *job) savedPlans() (plans []*plan, err error) {
	paths, _ := filepath.Glob(j.root + stateDir + "/*") // the pattern is valid
	for _, path := range paths {
		if ext := filepath.Ext(path); ext != ".plan" && ext != ".json" {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("%w: run the command as root", err)
		}
		p := new(plan)
		if err := json.Unmarshal(text, p); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		plans = append(plans, p)
	}
	return plans, nil
}

// write replaces a file in /etc durably. It creates the file's directory if that is missing.
func (j *job) write(path, text string, perm os.FileMode) error {
	path = j.root + path
	if err := makeDir(filepath.Dir(path)); err != nil {
		return err
	}
	return replaceFile(path, text, perm)
}

func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(dir))
}

func replaceFile(path, text string, perm os.FileMode) error {
	return vfs.Replace(vfs.OS, vfs.Replacement{
		Path:  path,
		Temp:  path + "." + rand.Text(), // the directory's owner could put a link at a known name
		Perm:  perm,
		Write: vfs.Content([]byte(text)),
	})
}

// removeFile removes a file durably, if it exists.
func removeFile(path string) error {
	if !exists(path) {
		return nil
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(path))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
