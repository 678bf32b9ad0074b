package process

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// cgroupLimit returns the memory limit of this process's container or service.
var cgroupLimit = withMemoryHigh(os.DirFS("/"), memlimit.FromCgroup)

// withMemoryHigh returns the lower of a hard limit and memory.high, which is systemd's MemoryHigh.
// Above memory.high, Linux slows the process down so much that it can lose its quorum.
func withMemoryHigh(root fs.FS, hard memlimit.Provider) memlimit.Provider {
	return func() (uint64, error) {
		limit, err := hard()
		high := memoryHigh(root)
		if errors.Is(err, memlimit.ErrNoLimit) && high != math.MaxUint64 {
			return high, nil
		}
		return min(limit, high), err
	}
}

// memoryHigh returns the lowest memory.high of this process's cgroup and its ancestors, or the
// greatest number if they have none. Only cgroup v2 has that setting.
func memoryHigh(root fs.FS) uint64 {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has it
	_, group, _ := strings.Cut(string(groups), "0::/")
	group, _, _ = strings.Cut(group, "\n")
	lowest := uint64(math.MaxUint64)
	for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
		text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", dir, "memory.high"))
		if high, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			lowest = min(lowest, high)
		}
		if dir == "/" {
			return lowest
		}
	}
}
