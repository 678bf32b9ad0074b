package conf

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Warning is a setting that probably does not do what the operator expects.
type Warning struct {
	Source   Source
	Key      string
	Message  string
	Severity Severity
}

// Severity is the importance of a warning.
type Severity int

// Severities. The most important comes first.
const (
	// Serious means that clients cannot connect or authenticate, or that data is in an unexpected
	// place.
	Serious Severity = iota
	// Minor means that a setting has no effect or an unexpected one.
	Minor
	// NoEffect means that the setting is for a feature of ZooKeeper that zebu does not have.
	NoEffect
)

// String returns the warning on one line.
func (w Warning) String() string { return w.Source.String() + ": " + w.Key + ": " + w.Message }

// Warnings returns all warnings. The most important come first.
func (c *Config) Warnings() []Warning { return c.warnings }

// Warn adds a warning that another package has found.
func (c *Config) Warn(w Warning) {
	c.warnings = append(c.warnings, w)
	sortWarnings(c.warnings)
}

// sortWarnings sorts warnings by severity and then by source.
func sortWarnings(all []Warning) {
	slices.SortStableFunc(all, func(a, b Warning) int {
		return cmp.Or(
			cmp.Compare(a.Severity, b.Severity),
			cmp.Compare(a.Source.Kind, b.Source.Kind),
			strings.Compare(a.Source.File, b.Source.File),
			cmp.Compare(a.Source.Line, b.Source.Line),
		)
	})
}

// Cause is a message with all warnings that have it.
type Cause struct {
	Message  string
	Warnings []Warning // at least one
}

// Causes groups the warnings by message.
func (c *Config) Causes() []Cause {
	var causes []Cause
	for _, w := range c.warnings {
		i := slices.IndexFunc(causes, func(c Cause) bool { return c.Message == w.Message })
		if i < 0 {
			causes = append(causes, Cause{w.Message, []Warning{w}})
			continue
		}
		causes[i].Warnings = append(causes[i].Warnings, w)
	}
	return causes
}

// Keys returns the names of the settings, separated by commas.
func (c Cause) Keys() string {
	var keys []string
	for _, w := range c.Warnings {
		if !slices.Contains(keys, w.Key) {
			keys = append(keys, w.Key)
		}
	}
	return strings.Join(keys, ", ")
}

// Sources returns the sources of the settings, such as "zoo.cfg:3,7, -D".
func (c Cause) Sources() string {
	var b strings.Builder
	file := ""
	for i, w := range c.Warnings {
		s := w.Source
		switch {
		case i > 0 && s == c.Warnings[i-1].Source:
		case s.Kind == FromFile && s.File == file:
			b.WriteString("," + strconv.Itoa(s.Line))
		case i > 0:
			b.WriteString(", " + s.String())
		default:
			b.WriteString(s.String())
		}
		file = s.File
	}
	return b.String()
}

// String returns the sources, the keys and the message on one line.
func (c Cause) String() string { return c.Sources() + ": " + c.Keys() + ": " + c.Message }
