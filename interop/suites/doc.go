// Package suites runs the test suites of other projects with zebu.
//
// This package only tests zebu, and is not meant for other modules.
package suites
