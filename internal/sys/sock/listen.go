package sock

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

// ListenError adds a hint to an error of [net.Listen]. setting is the configuration key that
// selects the port.
func ListenError(err error, setting string) error {
	var name *net.DNSError
	hint := "check " + setting
	switch {
	case Is(err, syscall.EADDRINUSE):
		hint = "another program uses this port: stop it, or choose another port with " + setting
	case Is(err, syscall.EADDRNOTAVAIL):
		hint = "this host does not have that address: correct the address of " + setting
	case errors.Is(err, syscall.EACCES):
		hint = "ports below 1024 are privileged: choose another port with " + setting
	case errors.As(err, &name):
		hint = "the host name does not resolve: correct the address of " + setting
	}
	return fmt.Errorf("%w (%s)", err, hint)
}
