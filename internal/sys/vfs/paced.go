package vfs

// Paced returns the system's file system for a reader in the background.
// The files of Open are read from the disk and not from the page cache, where the system allows it.
// Each read calls wait with its size, and returns its error if there is one.
func Paced(wait func(bytes int) error) FS { return pacedFS{OS, wait} }

type pacedFS struct {
	FS
	wait func(int) error
}

func (p pacedFS) Open(name string) (File, error) {
	f, err := p.FS.Open(name)
	if err != nil {
		return nil, err
	}
	dropCache(f)
	return pacedFile{f, p.wait}, nil
}

type pacedFile struct {
	File
	wait func(int) error
}

func (f pacedFile) Read(b []byte) (int, error) { return f.pace(f.File.Read(b)) }

func (f pacedFile) ReadAt(b []byte, off int64) (int, error) {
	return f.pace(f.File.ReadAt(b, off))
}

func (f pacedFile) pace(n int, err error) (int, error) {
	if stop := f.wait(n); stop != nil {
		return 0, stop
	}
	return n, err
}

// Close leaves the page cache to files that are in use.
func (f pacedFile) Close() error {
	dropCache(f.File)
	return f.File.Close()
}
