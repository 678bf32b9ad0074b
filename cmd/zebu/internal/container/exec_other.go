//go:build !unix

package container

import "errors"

func execute(_, _ []string) error { return errors.ErrUnsupported }
func become(user) error           { return errors.ErrUnsupported }
func giveTo(user, []string) error { return errors.ErrUnsupported }
func owns(user, string) bool      { return false }
