// Package configcheck finds what would prevent the start of a server: errors in its configuration,
// in the files that this names, and on this machine. A starting server and 'zebu config check' call
// the same checks. None of them changes a file.
package configcheck

import (
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/sys/exit"
)

// Load reads a configuration. It returns all errors as one error.
func Load(o conf.Options) (*conf.Config, error) {
	c, err := conf.Load(o)
	if err != nil {
		return nil, Invalid(err)
	}
	return c, nil
}

// LoadForServer is like [Load], but also returns the errors of [StartErrors].
func LoadForServer(o conf.Options) (*conf.Config, error) {
	c, errs := conf.Inspect(o)
	errs = append(errs, StartErrors(c)...)
	if len(errs) > 0 {
		return nil, Invalid(errs)
	}
	return c, nil
}

// Inspect reads a configuration even if it has errors. It returns an error only if the file cannot
// be read.
func Inspect(o conf.Options) (*conf.Config, error) {
	c, errs := conf.Inspect(o)
	if c.DataDir == "" && len(errs) > 0 {
		return nil, Invalid(errs)
	}
	return c, nil
}

// StartErrors returns the errors in the files that a configuration names.
func StartErrors(c *conf.Config) []error {
	return slices.Concat(fileErrors(c), storeErrors(c))
}

// Invalid returns an error that lists the errors of a configuration, one on each line. Its exit
// code is [exit.Invalid].
func Invalid(errs error) error { return exit.With(exit.Invalid, configError{errs}) }

type configError struct{ errs error }

func (e configError) Error() string {
	return "invalid configuration\n  " + strings.ReplaceAll(e.errs.Error(), "\n", "\n  ")
}

func (e configError) Unwrap() error { return e.errs }
