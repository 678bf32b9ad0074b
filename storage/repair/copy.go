package repair

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// copyHistory copies the server's files in a version-2. Snapshots and old logs become symbolic
// links, because they are large and a start never writes to them.
func copyHistory(ctx context.Context, from, to string) error {
	from, err := filepath.Abs(from)
	if err != nil {
		return err
	}
	names, err := serverFiles(from)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAll(to, dirMode); err != nil {
		return err
	}
	logs := slices.DeleteFunc(slices.Clone(names),
		func(name string) bool { return logStart(name) < 0 })
	slices.SortFunc(logs, func(a, b string) int { return cmp.Compare(logStart(a), logStart(b)) })
	oldLogs := logs[:max(0, len(logs)-2)] // a start may remove the last log and cut the one before
	for _, name := range names {
		source, target := filepath.Join(from, name), filepath.Join(to, name)
		switch {
		case strings.HasPrefix(name, filenames.Replaced),
			strings.HasPrefix(name, filenames.Damaged),
			strings.HasPrefix(name, filenames.Diverged):
		case strings.HasPrefix(name, filenames.Snapshot), slices.Contains(oldLogs, name):
			err = errors.Join(vfs.CheckRead(source), os.Symlink(source, target))
		default:
			err = copyAll(ctx, source, target)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// logStart returns the zxid in the name of a log, or -1 for another file.
func logStart(name string) int64 {
	digits, isLog := strings.CutPrefix(name, filenames.Log)
	z, err := strconv.ParseInt(digits, 16, 64)
	if !isLog || err != nil {
		return -1
	}
	return z
}

// copyAll copies a file or a directory. It follows the symbolic links that [vfs.Guarded] allows.
func copyAll(ctx context.Context, from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return copyFile(ctx, from, to)
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAll(to, dirMode); err != nil {
		return err
	}
	for _, e := range entries {
		err := copyAll(ctx, filepath.Join(from, e.Name()), filepath.Join(to, e.Name()))
		if err != nil {
			return err
		}
	}
	return nil
}

// copyFile leaves holes for blocks of zeros. Logs and Badger's files are mostly unused space.
// From a block that the disk cannot read, the copy has junk, which is damage like the original's.
func copyFile(ctx context.Context, from, to string) (err error) {
	in, err := vfs.OpenFile(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := vfs.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	const blockSize = 64 << 10
	block, zeros := make([]byte, blockSize), make([]byte, blockSize)
	for at := int64(0); ctx.Err() == nil; {
		n, err := in.Read(block)
		if err == io.EOF {
			return out.Truncate(at)
		}
		if vfs.IsUnreadable(err) {
			_, err = out.WriteAt(bytes.Repeat([]byte{0xff}, blockSize), at)
			return err
		}
		if err == nil && !bytes.Equal(block[:n], zeros[:n]) {
			_, err = out.WriteAt(block[:n], at)
		}
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return ctx.Err()
}
