//go:build !unix

package sock

import "math"

// descriptorLimit returns the greatest number, because there is no low limit on this system.
func descriptorLimit() int64 { return math.MaxInt64 }
