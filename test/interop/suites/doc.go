// Package suites runs the test suites of other projects with zebu.
package suites
