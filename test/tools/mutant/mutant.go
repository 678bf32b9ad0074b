// Package mutant puts known bugs back into the code, to check that tests find them (see
// lab/sim/README.md).
//
// The source contains none of them. [Bugs] describes each as replacements of text. [WriteOverlay]
// writes copies of the source files that contain all bugs, each behind a switch, for the flag
// -overlay of the go command. So the code is compiled once, and [Active] selects the bug.
package mutant

import "slices"

// Bug is a known bug.
type Bug struct {
	Name        string
	Description string
	Edits       []Edit
}

// Edit is a replacement in one file.
type Edit struct {
	// File is the path from the root of the module.
	File string
	// Pattern is text that occurs exactly once in the file. White space matches any white space.
	// If a part of it is between « and », only that part is replaced, and the rest is context.
	Pattern string
	// Replacement is Go code. $0 stands for the replaced text, and $bug for the condition that the
	// bug is active. If that is false, the code must do the same as $0.
	Replacement string
}

// ServerTest is a test outside the simulation.
type ServerTest struct{ Package, Name string }

// ServerTests has the bugs that the simulation need not find, and for each the test that does.
var ServerTests = map[string]ServerTest{
	"ReaderOvertakesWrite": {"zebu/server", "TestOrderUnderConcurrency"},
	"WatchSetAfterRead":    {"zebu/server", "TestWatchesMissNoChange"},
}

// Known reports whether a bug has this name.
func Known(name string) bool {
	return slices.ContainsFunc(Bugs, func(b Bug) bool { return b.Name == name })
}

func bug(name, description string, edits ...Edit) Bug { return Bug{name, description, edits} }

// always makes a condition true.
func always(file, condition string) Edit { return Edit{file, condition, "($0 || $bug)"} }

// alsoIf makes a condition true in a further case.
func alsoIf(file, condition, further string) Edit {
	return Edit{file, condition, "($0 || $bug && " + further + ")"}
}

// never makes a condition false.
func never(file, condition string) Edit { return Edit{file, condition, "(($0) && !$bug)"} }

// instead gives an expression a wrong value. Both are evaluated, so wrong must have no effects.
func instead(file, expression, wrong string) Edit {
	return Edit{file, expression, "mutant.Choose($bug, " + wrong + ", $0)"}
}

// skip leaves out a statement.
func skip(file, statement string) Edit { return Edit{file, statement, "if !$bug { $0 }"} }

// before inserts statements before the pattern, which must begin a statement.
func before(file, pattern, statements string) Edit {
	return Edit{file, pattern, "if $bug { " + statements + " }; $0"}
}

// after inserts statements after the pattern, which must end a statement or open a block.
func after(file, pattern, statements string) Edit {
	return Edit{file, pattern, "$0; if $bug { " + statements + " }"}
}
