package process

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// TestLogDoesNotControlTerminals logs text that a client may have chosen.
func TestLogDoesNotControlTerminals(t *testing.T) {
	for _, format := range []string{"console", "json"} {
		var out bytes.Buffer
		encoder, err := logEncoder(format)
		require.NoError(t, err)
		log := zap.New(zapcore.NewCore(encoder, logWriter{zapcore.AddSync(&out)}, zap.InfoLevel))
		log.Info("größe\x1b[2J", zap.String("node", "/größe\x1b[31m\u009b1m\u202e"))
		got := out.String()
		assert.Equal(t, 2, strings.Count(got, "größe"), "%s: %q", format, got)
		assert.NotRegexp(t, "[\x1b\u009b\u202e]", got, format)
	}
}

func TestLongMemberIDsAreHexadecimal(t *testing.T) {
	const line = `{"msg":"servers 12,1099511628292","id":12,"leader":1099511628292,"at":1099511628292}`
	const want = `{"msg":"servers 12,0x10000000204","id":12,"leader":1099511628292,` +
		`"leaderHex":"0x10000000204","at":1099511628292}`
	var out bytes.Buffer
	_, err := memberIDWriter{zapcore.AddSync(&out)}.Write([]byte(line))
	if err != nil || out.String() != want {
		t.Errorf("got %s and the error %v, want %s", &out, err, want)
	}
}
