// Package lint checks rules of this repository for which there is no linter. They are tests: the
// lengths of files and functions, dense lines, the imports between packages, references to the
// documentation, the use of test levels, and that every configuration key has an effect.
package lint
