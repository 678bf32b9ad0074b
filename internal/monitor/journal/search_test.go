package journal

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func expiryOf(total string, paths ...string) Event {
	return Event{
		Kind:  SessionExpired,
		Text:  "it loses " + List(paths, len(paths)),
		Paths: paths,
		Facts: map[string]string{DeletedFact: total},
	}.trimmed()
}

func provider(rest string) string { return "/p/" + url.QueryEscape("dubbo://10.0.0.7:20880/"+rest) }

func TestProvidersAreDecoded(t *testing.T) {
	in := expiryOf("3", provider("A"), provider("A?b=\n\x1b[2J\u202e"), "/100%25")
	assert.Equal(t, `it loses /p/dubbo://10.0.0.7:20880/A, `+
		`"/p/dubbo://10.0.0.7:20880/A?b=\n\x1b[2J\u202e", /100%25`, in.Description())
	assert.Contains(t, in.Text, provider("A"))

	for padding := range 3 { // the limit cuts an escape at each position
		in := expiryOf("4", "/a", "/b", "/c", provider(strings.Repeat("x", padding)+strings.Repeat("&", 99)))
		for _, text := range []string{"10.0.0.7:20880", "10.0.0.7%3a20880", "DUBBO://10"} {
			assert.True(t, in.Mentions(text), text)
		}
		assert.False(t, in.Mentions("10.0.0.7:20881"))
	}
}

func TestSearchGaps(t *testing.T) {
	ten := slices.Repeat([]string{"/a"}, MaxNames)
	for want, events := range map[string][]Event{
		"1 event kept only 10 of the deleted paths": {expiryOf("11", ten...)},
		"1 event kept only the first 200 bytes":     {expiryOf("1", "/"+strings.Repeat("a", maxName))},
		"the rate limits omitted 7 events":          {{Kind: SessionExpired, Omitted: 7}},
		"its latest 100 events of kind stall":       slices.Repeat([]Event{{Kind: Stall}}, 100),
	} {
		answers := []Answer{{Events: events}}
		notes := SearchGaps(answers, "/wanted")
		if assert.Len(t, notes, 1, want) {
			assert.Contains(t, notes[0], want)
		}
		assert.Empty(t, SearchGaps(answers, ""), "without a search")
		assert.Empty(t, SearchGaps(answers, "/wanted", Election), "for another kind")
	}
	complete := []Event{expiryOf("10", ten...), expiryOf("11", append(ten[1:], "/wanted")...)}
	assert.Empty(t, SearchGaps([]Answer{{Events: complete}}, "/wanted"))
}
