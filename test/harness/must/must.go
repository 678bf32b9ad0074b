// Package must lets a test use the result of a call that must not fail, within one expression.
package must

import (
	"testing"
)

// Get takes the results of a call, and returns a function that returns the value or ends the test.
// Go allows no further argument beside such a call, so the test is passed in a second step:
//
//	lock := must.Get(mutex.Lock(ctx))(t)
func Get[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatalf("unexpected error: %v", err)
		}
		return value
	}
}
