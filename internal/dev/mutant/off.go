//go:build !mutants

package mutant

// On reports whether one of the bugs is active. It always returns false, because the build tag
// "mutants" is not set.
func On(...Bug) bool { return false }
