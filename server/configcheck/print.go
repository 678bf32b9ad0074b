package configcheck

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/text/ui"
)

// valuesToPrint returns the values to print. If given is set, it leaves out defaults.
func valuesToPrint(c *conf.Config, given bool) []conf.Value {
	all := c.Values()
	if !given {
		return all
	}
	var some []conf.Value
	for _, v := range all {
		if v.Source.Kind != conf.FromDefault {
			some = append(some, v)
		}
	}
	return some
}

// WriteTable prints the values, the certificate chains and the warnings. If there are errors, it
// leaves out the values; the caller reports the errors. If given is set, it leaves out defaults.
func (r *Result) WriteTable(w io.Writer, given bool) error {
	c, errs := r.Config, r.Errors
	if len(errs) == 0 {
		if err := printValues(w, c, given); err != nil {
			return err
		}
	}
	var chains, warnings []string
	for _, chain := range r.certs.chains {
		chains = append(chains, chain.Link+": "+chain.Message)
	}
	for _, cause := range c.Causes() {
		// A store can have an error and also a certificate that expires.
		if !repeatsError(cause, errs) || r.certs.hasProblem(cause.Message) {
			warnings = append(warnings, cause.String())
		}
	}
	text := listSection("Certificate chains", chains) + listSection("Warnings", warnings)
	if len(errs) > 0 && text != "" {
		text = text[1:] + "\n" // no values precede the text, and the errors follow it
	}
	_, err := io.WriteString(w, text)
	return err
}

// listSection returns an empty line, a title and indented lines. Without lines it returns "".
func listSection(title string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return "\n" + title + ":\n  " + strings.Join(lines, "\n  ") + "\n"
}

// repeatsError reports whether a warning is only about a value that is also reported as an error.
func repeatsError(cause conf.Cause, errs conf.Errors) bool {
	return slices.ContainsFunc(errs, func(err error) bool {
		var e *conf.Error
		return errors.As(err, &e) && e.Key == cause.Keys() && e.Source.String() == cause.Sources()
	})
}

func printValues(w io.Writer, c *conf.Config, given bool) error {
	table := ui.NewTable("KEY", "VALUE", "SOURCE")
	for _, v := range valuesToPrint(c, given) {
		table.Add(v.Key, cmp.Or(v.Value, "-"), v.Source)
	}
	mode := "a standalone server"
	if c.Distributed() {
		mode = fmt.Sprintf("a member of an ensemble of %d", len(c.Quorum.Config.Members))
	}
	if q := &c.Quorum; q.Self() != q.Config.Member(q.ServerID) {
		mode = "a new server that reconfig has not added to its ensemble yet"
	}
	isPortInUse := func(w conf.Warning) bool { return w.Message == portInUse }
	if slices.ContainsFunc(c.Warnings(), isPortInUse) {
		mode += ", which can start when its ports are free"
	}
	note := AdminPasswordNote(c)
	if note != "" {
		note = "Note: " + note + ".\n"
	}
	_, err := fmt.Fprintf(w, "%v\n%sValid: %s.\n", table, note, mode)
	return err
}

// Report is the result of 'zebu config check' as JSON.
type Report struct {
	File     string        `json:"file"`
	Valid    bool          `json:"valid"`
	Ensemble bool          `json:"ensemble"`
	Values   []reportValue `json:"values"`
	Warnings []reportNote  `json:"warnings"`
	Errors   []reportNote  `json:"errors"`
	Chains   []Chain       `json:"chains,omitempty"`
}

type reportValue struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"`
}

type reportNote struct {
	Source  string `json:"source"`
	Key     string `json:"key"`
	Message string `json:"message"`
}

// WriteJSON prints a [Report]. If given is set, it leaves out defaults.
func (r *Result) WriteJSON(w io.Writer, given bool) error {
	c := r.Config
	report := Report{
		File:     c.File,
		Valid:    len(r.Errors) == 0,
		Ensemble: c.Distributed(),
		Values:   []reportValue{},
		Warnings: []reportNote{},
		Errors:   errorNotes(r.Errors),
		Chains:   r.certs.chains,
	}
	for _, v := range valuesToPrint(c, given) {
		report.Values = append(report.Values, reportValue{v.Key, v.Value, v.Source.String()})
	}
	for _, n := range c.Warnings() {
		report.Warnings = append(report.Warnings, reportNote{n.Source.String(), n.Key, n.Message})
	}
	return ui.IndentedJSON(w).Encode(report)
}

func errorNotes(errs conf.Errors) []reportNote {
	notes := []reportNote{}
	for _, failure := range errs {
		var f *conf.Error
		if errors.As(failure, &f) {
			notes = append(notes, reportNote{f.Source.String(), f.Key, f.Problem})
		} else {
			notes = append(notes, reportNote{Message: failure.Error()})
		}
	}
	return notes
}
