//go:build !linux

package inuse

func findServer(string) (evidence string) { return "" }

func findZooKeeper(string) *ZooKeeper { return nil }
