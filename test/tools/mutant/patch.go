package mutant

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const importPath = "zebu/test/tools/mutant"

// The imports of code with bugs, and of code with mutations.
const (
	bugImport      = `"` + importPath + `"`
	mutationImport = `mutant "` + importPath + `/switches"`
)

// WriteOverlay writes patched copies of the files of the module at root into dir. It returns the
// file for the flag -overlay of the go command.
func WriteOverlay(root, dir string) (string, error) {
	patched, err := patchFiles(root, Bugs)
	if err != nil {
		return "", err
	}
	return writeCopies(root, dir, patched)
}

// writeCopies writes the patched source of each file into dir, and returns the overlay.
func writeCopies(root, dir string, patched map[string]string) (string, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return "", err
	}
	copies := map[string]string{}
	for file, source := range patched {
		path := filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
			return "", err
		}
		copies[filepath.Join(root, file)] = path
	}
	overlay, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o600)
}

// patchFiles returns the source of each file that the bugs change, with all of them in it. The
// error names every edit that does not fit.
func patchFiles(root string, bugs []Bug) (map[string]string, error) {
	var errs []error
	patchers := map[string]*patcher{}
	for _, b := range bugs {
		for _, e := range b.Edits {
			if patchers[e.File] == nil {
				source, err := os.ReadFile(filepath.Join(root, e.File))
				if err != nil {
					errs = append(errs, fmt.Errorf("%s: %w", b.Name, err))
					continue
				}
				patchers[e.File] = &patcher{source: string(source)}
			}
			if err := patchers[e.File].add(b.Name, e); err != nil {
				errs = append(errs, fmt.Errorf("%s: %s: %w", b.Name, e.File, err))
			}
		}
	}
	patched := map[string]string{}
	for file, p := range patchers {
		source, err := p.patch(bugImport)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", file, err))
		}
		patched[file] = source
	}
	return patched, errors.Join(errs...)
}

// patcher applies edits to one file. All patterns are matched against the original source, so
// several bugs can change the same text, or a part of it.
type patcher struct {
	source string
	sites  []site // those that are not applied yet
}

// site is the place of an edit.
type site struct {
	bug         string
	start, end  int
	replacement string
}

var (
	whiteSpace    = regexp.MustCompile(`\s+`)
	packageClause = regexp.MustCompile(`(?m)^package \w+$`)
)

// add finds the place of an edit.
func (p *patcher) add(bug string, e Edit) error {
	expr := whiteSpace.ReplaceAllLiteralString(regexp.QuoteMeta(e.Pattern), `\s+`)
	if !strings.Contains(expr, "«") {
		expr = "«" + expr + "»"
	}
	re, err := regexp.Compile(strings.NewReplacer("«", "(", "»", ")").Replace(expr))
	if err != nil {
		return err
	}
	matches := re.FindAllStringSubmatchIndex(p.source, -1)
	if len(matches) != 1 {
		return fmt.Errorf("`%s` occurs %d times, not once", e.Pattern, len(matches))
	}
	p.sites = append(p.sites, site{
		bug:         bug,
		start:       matches[0][2],
		end:         matches[0][3],
		replacement: e.Replacement,
	})
	return nil
}

// patch returns the source with all edits, and with one more import.
func (p *patcher) patch(importSpec string) (string, error) {
	slices.SortStableFunc(p.sites, func(a, b site) int {
		return cmp.Or(a.start-b.start, b.end-a.end) // outer sites first
	})
	source, err := p.apply(0, len(p.source))
	return packageClause.ReplaceAllString(source, "$0; import "+importSpec), err
}

// apply returns source[from:to] with the edits that begin in it.
func (p *patcher) apply(from, to int) (string, error) {
	var b strings.Builder
	for len(p.sites) > 0 && p.sites[0].start < to {
		s := p.sites[0]
		p.sites = p.sites[1:]
		if s.end > to {
			return "", fmt.Errorf("a pattern of %s partly overlaps another one", s.bug)
		}
		replaced, err := p.apply(s.start, s.end)
		if err != nil {
			return "", err
		}
		active := fmt.Sprintf("(mutant.Active == %q)", s.bug)
		b.WriteString(p.source[from:s.start])
		b.WriteString(strings.NewReplacer("$0", replaced, "$bug", active).Replace(s.replacement))
		from = s.end
	}
	b.WriteString(p.source[from:to])
	return b.String(), nil
}
