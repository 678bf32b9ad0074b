// Package badgerfiles has all that package backend knows of Badger beyond its API: the names and
// the formats of its files, its private functions and fields, and the messages of its log. The
// documentation of backend says why each of them is needed.
//
// Badger promises none of this, so the package is written for exactly one version of it.
// TestBadgerVersion says what to check before that version changes.
package badgerfiles
