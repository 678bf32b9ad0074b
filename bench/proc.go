package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of CPU times in /proc. On Linux it is always 10 ms.
const clockTick = 10 * time.Millisecond

// cpuTime returns the user and system time of a process.
func cpuTime(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	ticks, err := parseStat(string(stat))
	return time.Duration(ticks) * clockTick, err
}

// parseStat returns the sum of utime and stime, fields 14 and 15 of /proc/PID/stat (see proc(5)).
// The command name in field 2 may contain spaces and parentheses.
func parseStat(stat string) (ticks int64, err error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 13 {
		return 0, fmt.Errorf("process status %q: too short", stat)
	}
	for _, f := range fields[11:13] {
		n, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("process status: %w", err)
		}
		ticks += n
	}
	return ticks, nil
}

// memory has the current and the largest resident memory of a process, and the part that is not
// backed by files, in bytes.
type memory struct{ rss, maxRSS, anonymous int64 }

func memoryOf(pid int) (memory, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return memory{}, err
	}
	return memory{
		rss:       parseMemoryLine(string(status), "VmRSS:"),
		maxRSS:    parseMemoryLine(string(status), "VmHWM:"),
		anonymous: parseMemoryLine(string(status), "RssAnon:"),
	}, nil
}

// parseMemoryLine returns the value of a line such as "VmRSS:  123 kB" in bytes, or 0 if there is
// none.
func parseMemoryLine(text, key string) int64 {
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == key {
			n, _ := strconv.ParseInt(f[1], 10, 64)
			return n << 10
		}
	}
	return 0
}

// stableMemory waits until the resident memory of a process changes by less than 1 % in half a
// second. It waits at most five seconds.
func stableMemory(pid int) (memory, error) {
	last, err := memoryOf(pid)
	for range 10 {
		if err != nil {
			break
		}
		time.Sleep(500 * time.Millisecond)
		var m memory
		if m, err = memoryOf(pid); max(m.rss-last.rss, last.rss-m.rss)*100 < m.rss {
			return m, err
		}
		last = m
	}
	return last, err
}

// bytesWritten returns how much a process has written to files.
func bytesWritten(pid int) (n int64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "\nwrite_bytes:")
	_, err = fmt.Sscan(rest, &n)
	return n, err
}

// diskUse returns the disk space that a directory uses, in bytes.
func diskUse(ctx context.Context, dir string) (int64, error) {
	// du also fails if a file is removed meanwhile, but then it still prints the sum.
	text, duErr := exec.CommandContext(ctx, "du", "-sk", dir).Output()
	var kilobytes int64
	if _, err := fmt.Sscan(string(text), &kilobytes); err != nil {
		return 0, fmt.Errorf("du: %w", errors.Join(duErr, err))
	}
	return kilobytes << 10, nil
}

// describeMachine returns a text with the processors, the memory, and the file system of dir.
func describeMachine(dir string) string {
	cores := fmt.Sprintf("%d cores", runtime.NumCPU())
	cpu, _ := os.ReadFile("/proc/cpuinfo")
	if strings.Contains(string(cpu), " hypervisor") {
		cores = fmt.Sprintf("%d virtual cores", runtime.NumCPU())
	}
	for line := range strings.Lines(string(cpu)) {
		if key, value, _ := strings.Cut(line, ":"); strings.TrimSpace(key) == "model name" {
			cores += " (" + strings.TrimSpace(value) + ")"
			break
		}
	}
	info, _ := os.ReadFile("/proc/meminfo")
	mem := float64(parseMemoryLine(string(info), "MemTotal:")) / (1 << 30)
	return fmt.Sprintf("%s, %.0f GiB of memory, %s", cores, mem, describeDisk(dir))
}

func describeDisk(dir string) string {
	mounts, err := os.Open("/proc/mounts")
	if err != nil {
		return "unknown file system"
	}
	defer mounts.Close()
	dir, _ = filepath.Abs(dir)
	best, text := -1, "unknown file system"
	for lines := bufio.NewScanner(mounts); lines.Scan(); {
		f := strings.Fields(lines.Text())
		if len(f) < 3 || len(f[1]) < best {
			continue
		}
		rest, ok := strings.CutPrefix(dir, f[1])
		if ok && (rest == "" || rest[0] == '/' || f[1] == "/") {
			best, text = len(f[1]), f[2]
			if strings.HasPrefix(f[0], "/dev/vd") {
				text += " on virtio"
			} else if strings.HasPrefix(f[0], "/dev/nvme") {
				text += " on NVMe"
			}
		}
	}
	return text
}
