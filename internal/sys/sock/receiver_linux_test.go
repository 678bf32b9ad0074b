package sock

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestReceiveReportsWhetherSomethingIsLeft(t *testing.T) {
	for name, c := range map[string]struct {
		buffer       int
		closes, want bool
	}{
		"all input fits":         {buffer: 8, want: true},
		"input fills the buffer": {buffer: 4, want: true},
		"input is left":          {buffer: 3},
		"the peer has closed":    {buffer: 8, closes: true},
	} {
		t.Run(name, func(t *testing.T) {
			near, far := connectedPair(t)
			raw := NewWriter(near).Raw()
			r := NewReceiver(raw)
			_, err := far.Write([]byte("ruok"))
			require.NoError(t, err)
			event := int16(unix.POLLIN)
			if c.closes {
				far.Close()
				event = unix.POLLRDHUP
			}
			require.NoError(t, raw.Control(func(fd uintptr) {
				for ready := 0; ready < 1; { // a signal can interrupt Poll
					ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: event}}, -1)
				}
				n, empty, err := r.Receive(fd, make([]byte, c.buffer))
				if n != min(4, c.buffer) || empty != c.want || err != nil {
					t.Errorf("%d bytes, empty: %t, error: %v; want %d, %t, nil",
						n, empty, err, min(4, c.buffer), c.want)
				}
			}))
		})
	}
}
