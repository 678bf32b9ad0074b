//go:build unix

package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"syscall"

	"zebu/internal/sys/vfs"
)

// execute replaces the process, so that the command gets the container's signals.
func execute(args, environ []string) error {
	path, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, args, environ))
}

// become changes the user of the process.
func become(u user) error {
	groups := []int{u.gid}
	if u == bitnamiUser {
		groups, _ = os.Getgroups() // a pod's fsGroup gives access to its secrets
	}
	err := errors.Join(syscall.Setgroups(groups), syscall.Setgid(u.gid), syscall.Setuid(u.uid))
	if err != nil {
		return fmt.Errorf("become user %d: %w", u.uid, err)
	}
	return nil
}

// owns reports whether a user owns a file.
func owns(u user, path string) bool {
	info, err := os.Stat(path)
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == u.uid
}

// giveTo makes a user the owner of directories and all that they contain.
func giveTo(u user, dirs []string) error {
	for _, dir := range dirs {
		if err := giveTree(u, dir); err != nil {
			return fmt.Errorf("chown %s to user %d: %w", dir, u.uid, err)
		}
	}
	return nil
}

func giveTree(u user, dir string) error {
	if err := vfs.CheckDir(dir); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir) // no link leads out of it
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := root.Lstat(name)
		if err != nil || int(info.Sys().(*syscall.Stat_t).Uid) == u.uid {
			return err
		}
		return root.Lchown(name, u.uid, -1)
	})
}
