package sock

import (
	"cmp"
	"syscall"

	"golang.org/x/sys/windows"
)

var winsockErrors = map[syscall.Errno]syscall.Errno{
	syscall.EADDRINUSE:    windows.WSAEADDRINUSE,
	syscall.EADDRNOTAVAIL: windows.WSAEADDRNOTAVAIL,
	syscall.ECONNREFUSED:  windows.WSAECONNREFUSED,
}

func native(errno syscall.Errno) syscall.Errno { return cmp.Or(winsockErrors[errno], errno) }
