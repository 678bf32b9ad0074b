//go:build amd64 || arm64

package buserror

import (
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sigaction is the struct sigaction of the kernel.
type sigaction struct {
	handler, flags, restorer, mask uint64
}

// These variables are the input of handle.
//
//nolint:unused // handle is in assembly
var (
	message    *byte
	messageLen uint64
	exitCode   uint64
	goHandler  uint64 // the handler of the Go runtime
)

var called atomic.Bool // Exit has been called

// handle is the signal handler. It writes the message to standard error and ends the process. It
// passes a SIGBUS with another cause, or from another process, to the Go runtime.
//
//nolint:unused // handlePC, in assembly, uses it
func handle()

// handlePC returns the address of handle.
func handlePC() uint64

// Exit determines what happens if a mapped file cannot be read or written: the process writes text
// and a newline to standard error, and exits with code. Only the first call has an effect.
func Exit(code int, text string) error {
	if !called.CompareAndSwap(false, true) {
		return nil
	}
	b := []byte(text + "\n")
	message, messageLen, exitCode = unsafe.SliceData(b), uint64(len(b)), uint64(code)
	var act sigaction
	if err := rtSigaction(nil, &act); err != nil {
		return err
	}
	goHandler = act.handler
	act.handler = handlePC()
	return rtSigaction(&act, nil)
}

func rtSigaction(act, old *sigaction) error {
	_, _, errno := syscall.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(unix.SIGBUS),
		uintptr(unsafe.Pointer(act)), uintptr(unsafe.Pointer(old)), unsafe.Sizeof(act.mask), 0, 0)
	if errno != 0 {
		return os.NewSyscallError("rt_sigaction", errno)
	}
	return nil
}
