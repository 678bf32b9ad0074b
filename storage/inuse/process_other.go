//go:build !linux

package inuse

func findServer(string) (evidence string) { return "" }

func zooKeepers() []ZooKeeper { return nil }

func findZooKeeper(string) *ZooKeeper { return nil }
