//go:build !unix

package main

import (
	"errors"

	"zebu/internal/peers"
)

func setPaused(*peers.Server, bool) error { return errors.ErrUnsupported }
