package audit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"time"

	"zebu/internal/sys/vfs"
)

// FileOptions describe a file for the audit log.
type FileOptions struct {
	Path string
	// MaxSize is in bytes. Before a line would make the file larger, the file is renamed to Path.1,
	// Path.1 to Path.2, and so on. Keep is the number of these old files, at least 1.
	MaxSize int64
	Keep    int
}

// lineFormat is that of the audit file in ZooKeeper's logback.xml: time, level, logger and event.
const lineFormat = "%s %s o.a.z.a.Slf4jAuditLogger: %s\n"

// file is an audit log in a file. It is opened by the first write, and again after an error.
type file struct {
	FileOptions

	mu   sync.Mutex
	out  *os.File // nil while it is closed
	size int64
}

func (f *file) open() error {
	out, err := vfs.OpenForServer(f.Path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	info, err := out.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", f.Path)
	}
	if err != nil {
		return errors.Join(err, out.Close())
	}
	f.out, f.size = out, info.Size()
	return nil
}

func (f *file) close() error {
	out := f.out
	if out == nil {
		return nil
	}
	f.out = nil
	return out.Close()
}

func (f *file) write(level, event string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	line := fmt.Sprintf(lineFormat, time.Now().Format("2006-01-02 15:04:05,000"), level, event)
	if f.out == nil {
		if err := f.open(); err != nil {
			return err
		}
	}
	if f.size > 0 && f.size+int64(len(line)) > f.MaxSize {
		if err := f.rotate(); err != nil {
			return err
		}
	}
	if _, err := f.out.WriteString(line); err != nil {
		_ = f.out.Truncate(f.size) // the next line must not continue an incomplete one
		return errors.Join(err, f.close())
	}
	f.size += int64(len(line))
	return nil
}

// rotate begins a new file. It renames old files only up to the first free number, so a rotation
// that fails again and again removes no further files.
func (f *file) rotate() error {
	if err := f.close(); err != nil {
		return err
	}
	free := 1
	for ; free < f.Keep; free++ {
		if _, err := os.Lstat(f.name(free)); err != nil {
			break
		}
	}
	for n := free; n > 0; n-- {
		if err := os.Rename(f.name(n-1), f.name(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return f.open()
}

// name returns the path of an old file, or of the current one if n is 0.
func (f *file) name(n int) string {
	if n == 0 {
		return f.Path
	}
	return f.Path + "." + strconv.Itoa(n)
}
