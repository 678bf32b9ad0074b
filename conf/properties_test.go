package conf

import (
	"bufio"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestPropertiesAgainstJava compares the parser with the results of java.util.Properties for the
// same texts (testdata/PropertiesGolden.java).
func TestPropertiesAgainstJava(t *testing.T) {
	f, err := os.Open("testdata/properties.golden")
	require.NoError(t, err)
	defer f.Close()
	cases := 0
	for s := bufio.NewScanner(f); s.Scan(); cases++ {
		words, malformed := literals(t, s.Text())
		want := map[string]string{}
		for i := 1; i+1 < len(words); i += 2 {
			want[words[i]] = words[i+1]
		}
		props, errs := parseProperties(latin1(words[0]))
		if malformed != (len(errs) > 0) {
			t.Errorf("%q: faults %v, Java found it malformed: %v", words[0], errs, malformed)
			continue
		}
		got := map[string]string{}
		for _, p := range props {
			got[p.key] = p.value
		}
		if !malformed && !maps.Equal(got, want) {
			t.Errorf("%q:\n got %q\nwant %q", words[0], got, want)
		}
	}
	assert.GreaterOrEqual(t, cases, 1000)
}

// literals returns the Go string literals in a line of the golden file. It also reports whether the
// line ends with the word malformed.
func literals(t *testing.T, line string) (words []string, malformed bool) {
	t.Helper()
	for line != "" {
		if line == "malformed" {
			return words, true
		}
		quoted, err := strconv.QuotedPrefix(line)
		require.NoError(t, err, "golden line %q", line)
		word, err := strconv.Unquote(quoted)
		require.NoError(t, err, "golden word %s", quoted)
		words = append(words, word)
		line = strings.TrimPrefix(line[len(quoted):], " ")
	}
	return words, false
}

func latin1(s string) []byte {
	var b []byte
	for _, r := range s {
		b = append(b, byte(r))
	}
	return b
}

func TestPropertyLines(t *testing.T) {
	props, errs := parseProperties([]byte("# c\n\na=1\\\n  2\r\nb=\\u12\nc=3\n"))
	require.Len(t, props, 2)
	assert.Equal(t, 3, props[0].line)
	assert.Equal(t, 6, props[1].line)
	require.Len(t, errs, 1)
	assert.Equal(t, 5, errs[0].line)
}

func FuzzDecodeProperties(f *testing.F) {
	f.Add([]byte("a=1\\\n 2\n#c\n\\u0041 : x"))
	f.Fuzz(func(t *testing.T, text []byte) {
		props, _ := parseProperties(text)
		for _, p := range props {
			if p.line < 1 || p.from < 0 || p.from > p.to || p.to > len(text) {
				t.Fatalf("%+v of %d bytes, want a line and a span within the text", p, len(text))
			}
		}
	})
}
