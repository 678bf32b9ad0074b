package kerberos

import (
	"fmt"
	"io/fs"
	"os"

	"zebu/internal/text/textfile"
)

// keytabFile is a keytab on disk with usable keys for a principal.
type keytabFile struct {
	path      string
	principal Principal
	keytab    *Keytab
	data      []byte
	info      fs.FileInfo // describes the file before it was read
}

func openKeytab(path string, p Principal) (*keytabFile, error) {
	f := &keytabFile{path: path, principal: p}
	_, err := f.reload()
	return f, err
}

// reload reads the file again if it has changed. After an error, the previous keys stay.
func (f *keytabFile) reload() (changed bool, err error) {
	info, err := os.Stat(f.path)
	if err != nil {
		return false, fmt.Errorf("keytab of %v: %w", f.principal, err)
	}
	if f.info != nil && os.SameFile(info, f.info) && info.Size() == f.info.Size() &&
		info.ModTime().Equal(f.info.ModTime()) {
		return false, nil
	}
	data, err := textfile.ReadBytes(f.path)
	if err != nil {
		return false, fmt.Errorf("keytab of %v: %w", f.principal, err)
	}
	keytab, err := ParseKeytab(f.path, data)
	if err == nil {
		err = keytab.Check(f.principal)
	}
	if err != nil {
		return false, err
	}
	f.keytab, f.data, f.info = keytab, data, info
	return true, nil
}
