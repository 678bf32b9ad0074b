package journal

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestCredentialWithoutColonIsHidden(t *testing.T) {
	for id, want := range map[string]string{
		"secret:5en6G6MezRroT3XKqkdPOmY/BfQ=":                 "<unnamed>", // SHA-1
		"secret:9aUgeocpsfcJy3EDEXUesvyKytWh+4rJkbc25ptlKaM=": "<unnamed>", // SHA3-256
		"ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=":                    "ann",
	} {
		assert.Equal(t, []string{want}, Users([]proto.ID{{Scheme: "digest", ID: id}}),
			"%s, want: %q", id, want)
	}
}
