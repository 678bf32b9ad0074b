//go:build !linux

package main

import "github.com/spf13/cobra"

// failoverCommands returns nothing, because the scenarios need Linux's namespaces.
func failoverCommands() []*cobra.Command { return nil }
