package configcheck

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"zebu/conf"
	"zebu/conf/checklist"
)

// Result is what 'zebu config check' has found.
type Result struct {
	Config *conf.Config // it has the warnings
	Errors conf.Errors
	certs  certReport
}

// Check checks a configuration, the files that it names, and this machine.
func Check(o conf.Options) *Result {
	c, errs := conf.Inspect(o)
	warnOfAdminPassword(c)
	warnOfWords(c)
	WarnOfLostOptions(c)
	tls := checkCerts(c, time.Now())
	errs = slices.Concat(errs, fileErrors(c), tls.apply(c), machineErrors(c))
	return &Result{Config: c, Errors: errs, certs: tls}
}

// CheckForOtherMachine checks only the configuration.
func CheckForOtherMachine(o conf.Options) *Result {
	c, errs := conf.Inspect(o)
	warnOfAdminPassword(c)
	warnOfWords(c)
	for _, err := range c.StartErrors() {
		// Other files, such as java.env, can depend on the machine.
		e, ok := errors.AsType[*conf.Error](err)
		if ok && e.Source != (conf.Source{}) && cmp.Or(e.Source.File, c.File) == c.File {
			errs = append(errs, err)
		}
	}
	return &Result{Config: c, Errors: slices.DeleteFunc(errs, IsMissingMyID)}
}

// warnOfWords warns of the four-letter commands that bypass ACLs.
func warnOfWords(c *conf.Config) {
	for _, row := range checklist.Unfit(c) {
		if row.Key == checklist.WordsKey {
			message := strings.TrimPrefix(row.Problem, row.Key+" ") + ". " +
				strings.TrimSuffix(row.Remedy, ".")
			c.Warn(conf.Warning{
				Source:   c.SourceOf(row.Key),
				Key:      row.Key,
				Message:  message,
				Severity: conf.Serious,
			})
		}
	}
}

// Err returns the errors as one error, or nil if there are none.
func (r *Result) Err() error {
	if len(r.Errors) == 0 {
		return nil
	}
	return Invalid(r.Errors)
}

// IsMissingMyID reports whether err says that the myid file is missing or cannot be read.
func IsMissingMyID(err error) bool {
	var e *conf.Error
	return errors.As(err, &e) && e.Key == "myid" && e.Source.Kind == conf.FromDefault
}
