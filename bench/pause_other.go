//go:build !unix

package main

import (
	"errors"

	"zebu/internal/dev/peers"
)

func setPaused(*peers.Server, bool) error { return errors.ErrUnsupported }
