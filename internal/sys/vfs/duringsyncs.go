package vfs

// DuringSyncs returns a file system that calls work twice in each sync of a file or a directory:
// before the sync takes effect, and after that. A test does the work of another goroutine there.
// What that writes in the second call has missed the sync, although the sync has not returned yet.
func DuringSyncs(base FS, work func(name string)) FS { return syncHookFS{base, work} }

type syncHookFS struct {
	FS
	work func(name string)
}

func (b syncHookFS) sync(name string, sync func() error) error {
	b.work(name)
	defer b.work(name)
	return sync()
}

func (b syncHookFS) file(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return syncHookFile{f, b}, nil
}

func (b syncHookFS) Create(name string) (File, error) { return b.file(b.FS.Create(name)) }

func (b syncHookFS) OpenWrite(name string) (File, error) { return b.file(b.FS.OpenWrite(name)) }

func (b syncHookFS) SyncDir(name string) error {
	return b.sync(name, func() error { return b.FS.SyncDir(name) })
}

type syncHookFile struct {
	File
	fs syncHookFS
}

func (f syncHookFile) Sync() error { return f.fs.sync(f.Name(), f.File.Sync) }
