package treecopy

import (
	"fmt"
	"path"
	"strings"
)

// filter selects nodes by patterns. A pattern is matched against the path below the source's root:
//
//   - * and ? match characters within one name, and [a-z] one character of a class.
//   - ** matches any number of names.
//   - A pattern without a leading slash may match at any depth.
//   - A pattern that ends in // matches a key that ends in a slash, whose last name is empty.
type filter struct {
	include, exclude []pattern
}

// pattern is a pattern, split into names.
type pattern []string

func newFilter(include, exclude []string) (*filter, error) {
	var f filter
	for _, list := range []struct {
		from []string
		to   *[]pattern
	}{{include, &f.include}, {exclude, &f.exclude}} {
		for _, s := range list.from {
			p, err := parsePattern(s)
			if err != nil {
				return nil, err
			}
			*list.to = append(*list.to, p)
		}
	}
	return &f, nil
}

// checkKeyExclusions refuses a pattern that looks like a folder key, but covers the whole folder.
func checkKeyExclusions(patterns []string) error {
	for _, s := range patterns {
		folder, ok := strings.CutSuffix(s, "/")
		if ok && folder != "" && !strings.HasSuffix(s, "//") {
			return fmt.Errorf("pattern %q is ambiguous for keys: write %q for the key that ends in "+
				"a slash, or %q for the whole folder", s, s+"/", folder)
		}
	}
	return nil
}

func parsePattern(s string) (pattern, error) {
	text := strings.TrimSuffix(s, "/")
	if text == "" {
		return nil, fmt.Errorf("pattern %q is empty", s)
	}
	if text[0] != '/' {
		text = "/**/" + text
	}
	p := pattern(strings.Split(text[1:], "/"))
	for i, name := range p {
		if name == "" && i < len(p)-1 {
			return nil, fmt.Errorf("pattern %q has an empty name", s)
		}
		if _, err := path.Match(name, ""); err != nil {
			return nil, fmt.Errorf("pattern %q: %w", s, err)
		}
	}
	return p, nil
}

func names(p string) []string {
	if p == "/" {
		return nil
	}
	return strings.Split(p[1:], "/")
}

// match compares p with a path. whole is true if p matches the path or one of its ancestors.
// descend is true if p may match a descendant.
func (p pattern) match(names []string) (whole, descend bool) {
	if len(p) == 0 {
		return true, true
	}
	if p[0] == "**" {
		whole, _ = p[1:].match(names)
		if whole {
			return true, true
		}
		if len(names) == 0 {
			return false, true
		}
		return p.match(names[1:])
	}
	if len(names) == 0 {
		return false, true
	}
	if ok, err := path.Match(p[0], names[0]); err != nil || !ok {
		return false, false
	}
	return p[1:].match(names[1:])
}

// selects reports whether a node is to be copied, and whether its children must be visited because
// some of them may be selected.
func (f *filter) selects(path string) (selected, descend bool) {
	n := plainNames(path)
	for _, p := range f.exclude {
		if whole, _ := p.match(n); whole {
			return false, false
		}
	}
	if len(f.include) == 0 {
		return true, true
	}
	for _, p := range f.include {
		whole, more := p.match(n)
		if whole {
			return true, true
		}
		descend = descend || more
	}
	return false, descend
}
