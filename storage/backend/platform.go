package backend

import (
	"errors"
	"fmt"
	"strconv"
)

// intSize is a variable for tests.
var intSize = strconv.IntSize

// checkPlatform refuses a 32-bit build. Badger builds its tables with Ristretto's z.Allocator,
// which shifts an int by 32 bits when it moves to its next buffer. With 32-bit ints it returns to
// the first one instead, and overwrites the beginning of the table.
func checkPlatform() error {
	if intSize < 64 {
		return fmt.Errorf("%w: a 32-bit build of zebu would corrupt the etcd keys: use a 64-bit "+
			"build, such as amd64 or arm64, with the same files, or a zoo.cfg without "+
			"etcd.clientPort", errors.ErrUnsupported)
	}
	return nil
}
