// Package idset has the operations on sets of server ids that the public API of [quorum.Set] lacks.
// None of them modifies its arguments.
package idset

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// Minus returns the servers that are in a, but not in b.
func Minus(a, b quorum.Set) quorum.Set {
	return quorum.NewSet(slices.DeleteFunc(slices.Clone(a.IDs()), b.Has)...)
}

// Intersect returns the servers that are in both a and b.
func Intersect(a, b quorum.Set) quorum.Set { return Minus(a, Minus(a, b)) }

// IsSubset reports whether all servers of a are in b.
func IsSubset(a, b quorum.Set) bool {
	return !slices.ContainsFunc(a.IDs(), func(id proto.ServerID) bool { return !b.Has(id) })
}
