package sock

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"zebu/test/harness/must"
)

func TestKernelTakesLittleForAClientThatDoesNotRead(t *testing.T) {
	ln := must.Get(Listen(t.Context(), new(net.ListenConfig), "127.0.0.1:0"))(t)
	defer ln.Close()
	client := must.Get(net.Dial("tcp", ln.Addr().String()))(t)
	defer client.Close()
	accepted := must.Get(ReserveDescriptors(ln, zap.NewNop()).Accept())(t)
	defer accepted.Close()

	w, data := NewWriter(accepted), make([]byte, 1<<20)
	assert.True(t, IsDrained(accepted))
	for must.Get(w.Try(data))(t) > 0 {
	}
	assert.False(t, IsDrained(accepted))
	require.NoError(t, w.Raw().Control(func(fd uintptr) {
		unsent, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD)
		assert.NoError(t, err)
		assert.LessOrEqual(t, unsent, maxUnsent+64<<10)
	}))
	AllowUnsent(accepted)
	assert.Positive(t, must.Get(w.Try(data))(t), "without the limit")
}
