//go:build !linux

package connect

// runningFile returns "", because only Linux shows the arguments of processes.
func runningFile(string, string) string { return "" }
