package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"zebu/test/tools/mutant"
)

// notMutated matches the files of the binary that are not the product: simulations and fake file
// systems. A changed invariant would only show whether the tests notice a false alarm.
var notMutated = regexp.MustCompile(`^(lab|test)/|/invariants.*\.go$|` +
	`^internal/sys/vfs/(crashing|damage|duringsyncs|faulty|unreadable)`)

// selectMutations returns the mutations that the flags ask for. The same source and flags give the
// same result, and in a draw each mutation has the same chance.
func (o *options) selectMutations() ([]mutant.Mutation, error) {
	var kinds []mutant.Kind
	for _, name := range strings.Fields(strings.ReplaceAll(o.kinds, ",", " ")) {
		known := []mutant.Kind{mutant.Fsync, mutant.FsyncError, mutant.Permission}
		if !slices.Contains(known, mutant.Kind(name)) {
			return nil, fmt.Errorf("-select has %q, which is none of %q", name, known)
		}
		kinds = append(kinds, mutant.Kind(name))
	}
	changed, err := changedSince(o.since)
	if err != nil {
		return nil, err
	}
	all, err := mutant.Mutations(".", "./cmd/zebu", func(file string) bool {
		isChanged := o.since == "" || changed[file] != nil
		isNamed := matches(o.from, file) || matches(o.from, path.Dir(file))
		return isChanged && isNamed && !notMutated.MatchString(file)
	})
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(m mutant.Mutation) bool {
		isOtherKind := kinds != nil && !slices.Contains(kinds, m.Kind)
		return isOtherKind || (o.since != "" && !changed.touch(m))
	})
	if len(all) == 0 {
		return nil, errors.New("the flags select no mutation")
	}
	if o.count == 0 && (kinds != nil || o.since != "") {
		return all, nil
	}
	random := rand.New(rand.NewPCG(o.seed, 0))
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(cmp.Or(o.count, 100), len(all))], nil
}

// matches reports whether name is in a list of patterns, or the list is empty. A pattern can have
// wildcards, or end in /... for a directory and all below it.
func matches(patterns, name string) bool {
	list := strings.Fields(patterns)
	return len(list) == 0 || slices.ContainsFunc(list, func(pattern string) bool {
		if dir, ok := strings.CutSuffix(path.Clean(pattern), "/..."); ok {
			return strings.HasPrefix(name+"/", dir+"/")
		}
		ok, _ := path.Match(path.Clean(pattern), name) // a malformed pattern matches nothing
		return ok
	})
}

// changes has the first and last line of each changed part of a file.
type changes map[string][][2]int

func (c changes) touch(m mutant.Mutation) bool {
	return slices.ContainsFunc(c[m.File], func(lines [2]int) bool {
		return m.Line <= lines[1] && m.LastLine >= lines[0]
	})
}

// changedSince compares the working tree with a commit. A file that was only renamed is unchanged.
func changedSince(commit string) (changes, error) {
	if commit == "" {
		return nil, nil
	}
	diff, err := output("git", "diff", "--no-color", "--no-ext-diff", "--no-prefix", "--unified=0",
		"--find-renames", commit, "--", "*.go")
	if err != nil {
		return nil, err
	}
	changed := parseDiff(diff)
	untracked, err := output("git", "ls-files", "--others", "--exclude-standard", "*.go")
	for file := range strings.FieldsSeq(untracked) {
		changed[file] = [][2]int{{1, math.MaxInt}}
	}
	return changed, err
}

var hunkHeader = regexp.MustCompile(`^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

func parseDiff(diff string) changes {
	changed, file := changes{}, ""
	for line := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(line, "+++ "); ok {
			file = strings.TrimSpace(name)
		}
		if hunk := hunkHeader.FindStringSubmatch(line); hunk != nil && hunk[2] != "0" {
			first, _ := strconv.Atoi(hunk[1]) // both are digits
			count, _ := strconv.Atoi(cmp.Or(hunk[2], "1"))
			changed[file] = append(changed[file], [2]int{first, first + count - 1})
		}
	}
	return changed
}

func output(program string, arguments ...string) (string, error) {
	cmd := exec.Command(program, arguments...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, arguments[0], err)
	}
	return string(out), nil
}
