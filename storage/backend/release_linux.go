package backend

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"

	"zebu/storage/backend/internal/badgerfiles"
)

// Release returns the memory of tables that have been read or written to the system. Badger maps
// tables into memory, and their pages count as memory of the process until the system is short of
// memory. They stay in the system's page cache, so the next read costs a page fault but no access
// to the disk.
func (b *Backend) Release() error {
	// Badger may unmap a table, and its addresses may be used for something else, unless an
	// iterator holds the table. This iterator holds all tables that exist both before and after it
	// is opened. Only these are released.
	before := b.tables()
	txn := b.db.NewTransaction(false)
	defer txn.Discard()
	it, err := badgerfiles.NewIterator(txn, badger.IteratorOptions{})
	if err != nil {
		return err
	}
	defer it.Close()
	held := map[string]bool{}
	for name := range b.tables() {
		held[name] = before[name]
	}
	maps, err := os.Open("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("release memory of etcd storage: %w", err)
	}
	defer maps.Close()
	lines := bufio.NewScanner(maps)
	for lines.Scan() {
		fields := strings.SplitN(lines.Text(), " ", 6)
		if len(fields) < 6 || !held[strings.TrimSpace(fields[5])] {
			continue
		}
		from, to, _ := strings.Cut(fields[0], "-")
		start, err1 := strconv.ParseUint(from, 16, 64)
		end, err2 := strconv.ParseUint(to, 16, 64)
		if err1 != nil || err2 != nil {
			continue
		}
		address, length := uintptr(start), uintptr(end-start)
		_, _, errno := unix.Syscall(unix.SYS_MADVISE, address, length, unix.MADV_DONTNEED)
		if errno != 0 {
			return fmt.Errorf("release memory of etcd storage: %w", errno)
		}
	}
	return lines.Err()
}

// tables returns the files of the current tables.
func (b *Backend) tables() map[string]bool {
	names := map[string]bool{}
	for _, t := range b.db.Tables() {
		names[badgerfiles.TablePath(b.abs, t.ID)] = true
	}
	return names
}
