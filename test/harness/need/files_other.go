//go:build !unix

package need

import "math"

func openFileLimit() uint64 { return math.MaxUint64 }
