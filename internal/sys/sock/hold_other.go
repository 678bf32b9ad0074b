//go:build !linux

package sock

import "net"

// Hold checks that a TCP address is free. Only on Linux does it keep others from taking it.
func Hold(address string) (release func(), err error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return func() {}, ln.Close()
}
