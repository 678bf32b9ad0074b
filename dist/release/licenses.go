package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var licenseName = regexp.MustCompile(`(?i)(^|[.-])((un)?licen[cs]e|copying|notice|patents)([.-]|$)`)

// goPackage is an entry of "go list -json".
type goPackage struct {
	Dir        string
	EmbedFiles []string
	Module     *struct{ Path, Version, Dir string } // nil in the standard library
}

// licenses returns the licences and notices of all packages in a program. A package without one
// is an error.
func (r *release) licenses(s goSource, p platform) ([]byte, error) {
	list, err := r.runGo(s, p, "list", "-deps", "-json=Dir,EmbedFiles,Module", s.pkg)
	if err != nil {
		return nil, err
	}
	goroot, err := r.runGo(s, p, "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	paths := map[string]string{"Go: LICENSE": filepath.Join(strings.TrimSpace(goroot), "LICENSE")}
	for decoder := json.NewDecoder(strings.NewReader(list)); decoder.More(); {
		var pkg goPackage
		if err := decoder.Decode(&pkg); err != nil {
			return nil, fmt.Errorf("read the list of packages: %w", err)
		}
		if pkg.Module == nil {
			continue
		}
		found, err := pkg.licenseFiles()
		if err != nil {
			return nil, err
		}
		maps.Copy(paths, found)
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "The licences of %s and of the software that it contains.\n", s.name)
	for _, title := range slices.Sorted(maps.Keys(paths)) {
		text, err := os.ReadFile(paths[title])
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(&b, "\n======== %s\n\n%s", title, text)
	}
	return b.Bytes(), nil
}

// licenseFiles returns the paths of licences by their titles. It looks in the directories of the
// package and of its embedded files, and above them up to the module's root.
func (p goPackage) licenseFiles() (map[string]string, error) {
	dirs := []string{p.Dir}
	for _, name := range p.EmbedFiles {
		dirs = append(dirs, filepath.Join(p.Dir, filepath.Dir(name)))
	}
	module := strings.TrimSpace(p.Module.Path + " " + p.Module.Version)
	found := map[string]string{}
	for _, dir := range slices.Compact(dirs) {
		for ; len(dir) >= len(p.Module.Dir); dir = filepath.Dir(dir) {
			entries, err := os.ReadDir(dir)
			if err != nil {
				return nil, err
			}
			for _, e := range entries {
				isLicense := licenseName.MatchString(e.Name()) && filepath.Ext(e.Name()) != ".go"
				if isLicense && !e.IsDir() {
					path := filepath.Join(dir, e.Name())
					found[module+": "+filepath.ToSlash(path[len(p.Module.Dir)+1:])] = path
				}
			}
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has no licence file", module)
	}
	return found, nil
}
