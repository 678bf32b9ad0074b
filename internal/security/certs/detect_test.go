package certs

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestIsTLS checks every first byte, alone and before the rest of a TLS record.
func TestIsTLS(t *testing.T) {
	for first := range 256 {
		record := 0x14 <= first && first <= 0x18
		yes, enough := IsTLS([]byte{byte(first)})
		assert.False(t, yes, "%#x alone", first)
		assert.NotEqual(t, record, enough, "%#x alone", first)
		yes, enough = IsTLS([]byte{byte(first), 3, 1, 2, 0, 1})
		assert.Equal(t, record, yes, "%#x and a header", first)
		assert.True(t, enough, "%#x and a header", first)
	}
	for _, c := range []struct {
		text        string
		yes, enough bool
	}{
		{"", false, false}, {"\x16\x03", false, false}, {"\x16\x03\x01\x02", false, false}, {"\x16\x02", false, true},
		{"\x16\x03\x01\x00\x00", false, true}, {"\x16\x03\x01\x00\x01", true, true},
	} {
		if yes, enough := IsTLS([]byte(c.text)); yes != c.yes || enough != c.enough {
			t.Errorf("%x: %t, %t, want %t, %t", c.text, yes, enough, c.yes, c.enough)
		}
	}
}

func TestDetect(t *testing.T) {
	for _, c := range []struct {
		name  string
		parts []string
		isTLS bool
	}{
		{"in one piece", []string{"\x16\x03\x01\x01\x00hello"}, true},
		{"byte by byte", []string{"\x16", "\x03", "\x01", "\x01", "\x00", "hello"}, true},
		{"plain text", []string{"ruok"}, false},
		{"plain text after a first byte of TLS", []string{"\x16", "ruok"}, false},
		{"an unfinished header", []string{"\x16\x03"}, false},
		{"silence", nil, false},
	} {
		t.Run(c.name, func(t *testing.T) { checkDetect(t, c.parts, c.isTLS) })
	}
}

// FuzzDetect splits the first bytes of a connection. The result must not depend on the position.
func FuzzDetect(f *testing.F) {
	for cut := range uint8(7) {
		f.Add("\x16\x03\x01\x01\x00hello", cut)
	}
	f.Fuzz(func(t *testing.T, text string, cut uint8) {
		n := min(int(cut), len(text))
		want, _ := IsTLS([]byte(text))
		checkDetect(t, []string{text[:n], text[n:]}, want)
	})
}

// checkDetect sends parts. It checks the result of Detect, and that no byte is lost.
func checkDetect(t *testing.T, parts []string, want bool) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer server.Close()
		detected := make(chan struct{})
		go func() {
			for _, part := range parts {
				client.Write([]byte(part))
			}
			<-detected
			client.Close()
		}()
		conn, isTLS, err := Detect(server, time.Second)
		close(detected)
		require.NoError(t, err, "TLS")
		require.Equal(t, want, isTLS, "TLS")
		sent := strings.Join(parts, "")
		if got, err := io.ReadAll(conn); err != nil || string(got) != sent {
			t.Errorf("read %q (%v), want %q", got, err, sent)
		}
	})
}

func TestDetectClosed(t *testing.T) {
	client, server := net.Pipe()
	client.Close()
	_, _, err := Detect(server, time.Minute)
	assert.Error(t, err, "no error")
}
