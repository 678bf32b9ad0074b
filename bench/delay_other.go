//go:build !linux

package main

import (
	"errors"
	"io"
	"time"
)

func delayPackets(time.Duration, io.Writer) error { return errors.New("delays need Linux") }
