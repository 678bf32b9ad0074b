package gateway

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClientsCannotAddLabelsWithoutLimit(t *testing.T) {
	m := newCallMetrics()
	m.unary.count(strings.Repeat("9", 1000))
	for i := range 100 {
		m.unary.count(fmt.Sprint("3.", i))
	}
	var text strings.Builder
	require.NoError(t, m.Write(&text))
	const rest = `{client_api_version="unknown",type="unary"} 86`
	n := strings.Count(text.String(), "client_api_version=")
	if n != maxClientVersions || !strings.Contains(text.String(), rest) {
		t.Errorf("%d versions, expected %d with %s:\n%s", n, maxClientVersions, rest, &text)
	}
}
