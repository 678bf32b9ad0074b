package journal

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
)

// The file of a journal has one event in each line, as JSON. Nothing depends on it: it may be
// missing or damaged, and errors never reach the server.
//
// One goroutine appends what memory has and the file does not. So there is no queue that could
// fill up. It does not sync, because that would delay the transaction log; the end of the process
// loses nothing that has been written. When most lines are out of date, it replaces the file.

// FileName is the name of the file in dataDir. It is not in version-2, where ZooKeeper looks.
const FileName = "zebu-events.jsonl"

const (
	// writePause follows each write, so that a flood needs few of them.
	writePause = 10 * time.Millisecond
	// retryPause follows a write that has failed.
	retryPause = 5 * time.Second
	// closeTimeout is how long a server that stops waits for the file.
	closeTimeout = time.Second
	// spareLines is the number of lines that may always be out of date.
	spareLines = 1000
	// maxLine is more than the longest event.
	maxLine = 64 << 10
)

// file is the writer of a journal's file.
type file struct {
	journal    *Journal
	fs         vfs.FS
	path       string
	stop, done chan struct{}

	// Only the writer uses these.
	written uint64 // the number of the last entry in the file
	lines   int
	failed  bool // the last write has failed
}

// Open reads the events of earlier runs from the file in dir, and keeps new ones there until
// [Journal.Close]. It must be called before the first event, by the owner of the directory.
func (j *Journal) Open(fsys vfs.FS, dir string) {
	f := &file{
		journal: j,
		fs:      fsys,
		path:    filepath.Join(dir, FileName),
		stop:    make(chan struct{}),
		done:    make(chan struct{}),
	}
	var err error
	f.lines, err = scan(fsys, f.path, func(in *Event) {
		j.mu.Lock()
		defer j.mu.Unlock()
		if j.byKind[in.Kind] != nil {
			j.keep(in.trimmed())
			f.written = j.last
		}
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.log.Warn("cannot read the events of earlier runs", zap.Error(err))
	}
	j.file = f
	go f.run()
}

// ReadFile returns the events in the file in dir that a query selects, oldest first. The server
// may be running.
func ReadFile(dir string, q Query) (found []Event, err error) {
	_, err = scan(vfs.OS, filepath.Join(dir, FileName), func(in *Event) {
		if q.Matches(in) {
			found = append(found, in.trimmed())
		}
	})
	return Last(found, q.Limit), err
}

// AddToFile adds an event to the file in dir, whose server must be stopped. It replaces the
// file, so that root does not write through a link that the server's user has made.
func AddToFile(dir string, in Event) error {
	var entries []*entry
	add := func(in *Event) { entries = append(entries, &entry{Event: in.trimmed()}) }
	path := filepath.Join(dir, FileName)
	if err := vfs.CheckRead(path); err != nil {
		return err
	}
	if _, err := scan(vfs.OS, path, add); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	in.Time = now()
	add(&in)
	return vfs.Replace(vfs.Guarded, vfs.Replacement{
		Path:  path,
		Write: func(to vfs.File) error { return encode(to, entries) },
	})
}

// scan calls use for each line that is an event. It returns the number of all lines.
func scan(fsys vfs.FS, path string, use func(*Event)) (lines int, err error) {
	if err := checkRegular(fsys, path); err != nil {
		return 0, err
	}
	f, err := fsys.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	r := bufio.NewReaderSize(f, maxLine)
	for {
		line, err := r.ReadSlice('\n')
		var in Event
		if json.Unmarshal(line, &in) == nil && in.Kind != "" {
			use(&in)
		}
		if errors.Is(err, io.EOF) {
			return lines, nil
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return lines, err
		}
		lines++
	}
}

// checkRegular refuses a pipe, for example, which would block its reader.
func checkRegular(fsys vfs.FS, path string) error {
	info, err := fsys.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	return err
}

func (f *file) run() {
	defer close(f.done)
	for stopping := false; !stopping; {
		if !f.failed {
			select {
			case <-f.journal.changed:
			case <-f.stop:
			}
		}
		pause := writePause
		if !f.update(false) {
			pause = retryPause
		}
		select {
		case <-time.After(pause):
		case <-f.stop:
			stopping = true
		}
	}
	f.update(true)
}

func (f *file) close() {
	close(f.stop)
	select {
	case <-f.done:
	case <-time.After(closeTimeout): // the goroutine ends when its write does
	}
}

// update writes the new events, and reports whether it could.
func (f *file) update(sync bool) bool {
	var err error
	if kept := f.journal.size(); f.lines > 2*kept+spareLines {
		err = f.replace()
	} else {
		err = f.append(sync)
	}
	if err != nil && !f.failed {
		f.journal.log.Warn("cannot write the events; they stay in memory", zap.Error(err))
	}
	f.failed = err != nil
	return err == nil
}

func allKinds(Kind) bool { return true }

func (f *file) replace() error {
	entries, last := f.journal.entriesAfter(0, allKinds)
	err := vfs.Replace(f.fs, vfs.Replacement{
		Path:  f.path,
		Write: func(to vfs.File) error { return encode(to, entries) },
	})
	if err == nil {
		f.written, f.lines = last, len(entries)
	}
	return err
}

// append opens the file each time, because an operator may have removed it.
func (f *file) append(sync bool) error {
	entries, last := f.journal.entriesAfter(f.written, allKinds)
	if len(entries) == 0 && (!sync || f.lines == 0) {
		return nil
	}
	to, err := f.fs.OpenWrite(f.path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return f.replace() // the file may belong to another user, who has run the server once
	}
	if err != nil {
		return err
	}
	defer to.Close()
	if err := appendLines(to, entries); err != nil {
		return err
	}
	f.written, f.lines = last, f.lines+len(entries)
	if sync {
		return to.Sync()
	}
	return nil
}

// appendLines adds all entries to a file, or none.
func appendLines(to vfs.File, entries []*entry) error {
	size, err := to.Size()
	if err != nil {
		return err
	}
	var text bytes.Buffer
	var end [1]byte
	if _, err := to.ReadAt(end[:], max(0, size-1)); err == nil && end[0] != '\n' {
		text.WriteByte('\n') // a power failure has left a part of a line
	}
	if err := encode(&text, entries); err != nil {
		return err
	}
	if _, err := to.WriteAt(text.Bytes(), size); err != nil {
		return errors.Join(err, to.Truncate(size))
	}
	return nil
}

func encode(w io.Writer, entries []*entry) error {
	buffered := bufio.NewWriterSize(w, maxLine)
	lines := json.NewEncoder(buffered)
	lines.SetEscapeHTML(false)
	for _, e := range entries {
		if err := lines.Encode(&e.Event); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

// size returns the number of events in memory.
func (j *Journal) size() (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, s := range j.byKind {
		n += len(s.entries)
	}
	return n
}
