//go:build !unix

package main

import (
	"errors"

	"zebu/test/harness/peers"
)

func setPaused(*peers.Server, bool) error { return errors.ErrUnsupported }
