// Package level says how much the tests do. The variable ZEBU_TESTS selects it.
package level

import (
	"os"
	"testing"
)

// Short reports whether tests run only their quick cases. They do unless ZEBU_TESTS is set.
func Short() bool { return testing.Short() || os.Getenv("ZEBU_TESTS") == "" }
