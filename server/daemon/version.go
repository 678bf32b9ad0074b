package daemon

import (
	"os"
	"runtime/debug"
	"time"

	"zebu/internal/monitor/status"
)

const (
	// Version is the version of zebu and of its packages.
	Version = "0.10.0"
	// ZooKeeperVersion is the version that ZooKeeper's clients see
	// (docs/protocol/administration.md#four-letter-words).
	ZooKeeperVersion = "3.9.7"
)

// reportedVersion returns the version for reports. The build time is that of the commit, if the
// binary contains it.
func reportedVersion() status.Version {
	v := status.Version{ZooKeeper: ZooKeeperVersion, Zebu: Version, Built: programTime()}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	for _, s := range info.Settings {
		if s.Key != "vcs.time" {
			continue
		}
		if t, err := time.Parse(time.RFC3339, s.Value); err == nil {
			v.Built = t
		}
	}
	return v
}

// programTime returns the modification time of the program's file.
func programTime() time.Time {
	name, err := os.Executable()
	if err != nil {
		return time.Now()
	}
	st, err := os.Stat(name)
	if err != nil {
		return time.Now()
	}
	return st.ModTime()
}
