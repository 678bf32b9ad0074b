package sock

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
)

func TestListenError(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for address, want := range map[string]string{
		taken.Addr().String(): "another program uses this port",
		// An address for documentation.
		"192.0.2.1:0": "this machine does not have that address",
	} {
		_, err := net.Listen("tcp", address)
		if err == nil {
			t.Fatalf("%s can be opened", address)
		}
		got := ListenError(err, "clientPort")
		if !errors.Is(got, err) || !strings.Contains(got.Error(), want) || !strings.Contains(got.Error(), "clientPort") {
			t.Errorf("%s: %v", address, got)
		}
	}
	if got := ListenError(syscall.EACCES, "clientPort").Error(); !strings.Contains(got, "below 1024") {
		t.Error(got)
	}
}
