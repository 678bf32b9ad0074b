package exit

import (
	"errors"
	"fmt"
	"testing"
)

func TestCode(t *testing.T) {
	cause := errors.New("cause")
	for want, err := range map[int]error{
		Unexpected: cause,
		Port:       fmt.Errorf("listen: %w", With(Port, cause)),
		Invalid:    With(Invalid, With(DataDir, cause)),
	} {
		if got := Code(err); got != want || !errors.Is(err, cause) {
			t.Errorf("%v: exit code %d, want %d", err, got, want)
		}
	}
}
