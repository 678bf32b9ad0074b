//go:build !unix

package launch

import "errors"

// Run is not available on this system.
func Run(string, string, []string) error { return errors.ErrUnsupported }
