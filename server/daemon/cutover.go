package daemon

import (
	"time"

	"zebu/conf/etcdflags"
	"zebu/storage/etcddir"
)

// etcdRuns returns a function that reports whether etcd is still running. Its lock alone does not
// show that: etcd releases it for a moment during a defragmentation, and before its ports when it
// exits.
func etcdRuns(f *etcdflags.Flags) func() bool {
	const portTimeout = 3 * time.Second // after that, another program has the ports
	old, lockedAt := etcddir.At(f.DataDir, f.WALDir), time.Now()
	return func() bool {
		if old.IsLocked() {
			lockedAt = time.Now()
			return true
		}
		ports := reservation{}
		defer ports.release()
		return time.Since(lockedAt) < portTimeout && ports.takeURLs(f) != nil
	}
}
