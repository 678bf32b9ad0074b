//go:build unix

package launch

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"zebu/internal/sys/vfs"
)

// Run writes the id of this process to pidFile, and replaces the process with a command whose
// output is appended to outFile.
func Run(pidFile, outFile string, command []string) error {
	program, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	pid, err := vfs.OpenForServer(pidFile, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o666)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(pid, os.Getpid())
	if err := errors.Join(err, pid.Close()); err != nil {
		return err
	}
	out, err := vfs.OpenForServer(outFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return err
	}
	defer out.Close()
	fd := int(out.Fd())
	if err := errors.Join(unix.Dup2(fd, unix.Stdout), unix.Dup2(fd, unix.Stderr)); err != nil {
		return err
	}
	return unix.Exec(program, command, os.Environ())
}
