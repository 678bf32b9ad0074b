package vfs

// DuringSyncs returns a file system that calls work twice in each sync of a file or a directory:
// before the sync takes effect, and after that. A test does the work of another goroutine there.
// What that writes in the second call has missed the sync, although the sync has not returned yet.
func DuringSyncs(base FS, work func(name string)) FS { return busyFS{base, work} }

type busyFS struct {
	FS
	work func(name string)
}

func (b busyFS) sync(name string, sync func() error) error {
	b.work(name)
	defer b.work(name)
	return sync()
}

func (b busyFS) file(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return busyFile{f, b}, nil
}

func (b busyFS) Create(name string) (File, error)    { return b.file(b.FS.Create(name)) }
func (b busyFS) OpenWrite(name string) (File, error) { return b.file(b.FS.OpenWrite(name)) }

func (b busyFS) SyncDir(name string) error {
	return b.sync(name, func() error { return b.FS.SyncDir(name) })
}

type busyFile struct {
	File
	fs busyFS
}

func (f busyFile) Sync() error { return f.fs.sync(f.Name(), f.File.Sync) }
