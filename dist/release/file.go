package main

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// file is a file, directory or symbolic link in a package.
type file struct {
	name  string // relative, with slashes
	mode  int64  // as for chmod
	data  []byte
	link  string // target of a symbolic link
	dir   bool
	owner int // the user; the group is root
}

func regular(name string, data []byte) file    { return file{name: name, mode: 0o644, data: data} }
func executable(name string, data []byte) file { return file{name: name, mode: 0o755, data: data} }
func symlink(name, target string) file {
	return file{name: name, mode: 0o777, link: target}
}
func directory(name string) file { return file{name: name, mode: 0o755, dir: true} }

// readFiles reads the files and trees in dir that match the patterns. Scripts become executable.
func readFiles(dir string, patterns ...string) ([]file, error) {
	root := os.DirFS(dir)
	var files []file
	read := func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(root, name)
		if len(data) > 2 && string(data[:2]) == "#!" {
			files = append(files, executable(name, data))
		} else {
			files = append(files, regular(name, data))
		}
		return err
	}
	for _, pattern := range patterns {
		names, err := fs.Glob(root, pattern)
		if err != nil || len(names) == 0 {
			missing := path.Join(dir, pattern)
			return nil, &fs.PathError{Op: "read", Path: missing, Err: fs.ErrNotExist}
		}
		for _, name := range names {
			if err := fs.WalkDir(root, name, read); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}

// withPrefix returns the files with dir before their names.
func withPrefix(dir string, files []file) []file {
	files = slices.Clone(files)
	for i := range files {
		files[i].name = path.Join(dir, files[i].name)
	}
	return files
}

// withParents returns the files and all directories above them, sorted by name.
func withParents(files []file) []file {
	all, seen := slices.Clone(files), map[string]bool{".": true}
	for _, f := range files {
		seen[f.name] = true
	}
	for _, f := range files {
		for dir := path.Dir(f.name); !seen[dir]; dir = path.Dir(dir) {
			seen[dir] = true
			all = append(all, directory(dir))
		}
	}
	slices.SortFunc(all, func(a, b file) int { return strings.Compare(a.name, b.name) })
	return all
}
