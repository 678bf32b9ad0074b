package gateway

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
)

func TestMessages(t *testing.T) {
	short := `{"a":"}\"]{","b":[{},"\\"]}` + "\n"
	for name, c := range map[string]struct {
		stream string
		want   error
	}{
		"many":           {strings.Repeat(short, 1000), nil},
		"a long text":    {short + `{"key":"` + strings.Repeat("A", 100), errTooLong},
		"deep":           {short + strings.Repeat("[", 100), errTooLong},
		"not an object":  {short + strings.Repeat(" ", 100), errTooLong},
		"brackets alone": {strings.Repeat("]", 1000), nil}, // the decoder reports the error
	} {
		body := io.NopCloser(iotest.OneByteReader(strings.NewReader(c.stream)))
		_, err := io.Copy(io.Discard, &messages{ReadCloser: body, limit: 60})
		assert.ErrorIs(t, err, c.want, name)
	}
}
