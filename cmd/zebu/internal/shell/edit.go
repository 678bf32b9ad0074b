package shell

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"zebu/proto"
)

func edit(ctx context.Context, c *call) error {
	path := c.args[0]
	old, before, err := c.zk.Get(ctx, path, false)
	if err != nil {
		return withPath(path, err)
	}
	if !isText(string(old)) {
		return &usageError{"The data of " + path + " is not text. Use get -b and set -b."}
	}
	f, err := os.CreateTemp("", "zebu-edit-*")
	if err != nil {
		return err
	}
	_, err = f.Write(old)
	if err = errors.Join(err, f.Close()); err == nil {
		err = c.runEditor(f.Name())
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return err
	}
	if err := c.saveEdit(ctx, f.Name(), old, before); err != nil {
		err = withPath(path, err)
		hint := describe(err).Hint + " Your text is in " + f.Name()
		return &hintedError{err, strings.TrimSpace(hint)}
	}
	return c.emitPath(path, os.Remove(f.Name()))
}

// runEditor waits for the user's editor. As for git, its variable is a command of the shell.
func (c *call) runEditor(file string) error {
	name := strings.TrimSpace(cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR")))
	words := []string{"sh", "-c", cmp.Or(name, "vi") + ` "$1"`, "sh"}
	if runtime.GOOS == "windows" {
		words = strings.Fields(cmp.Or(name, "notepad"))
	}
	cmd := exec.Command(words[0], append(words[1:], file)...)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr // standard output is for results
	if c.o.Terminal || len(c.o.Command) > 0 {
		cmd.Stdin = os.Stdin // otherwise it has the script
	}
	if err := cmd.Run(); err != nil {
		return &hintedError{
			fmt.Errorf("the editor failed: %w", err),
			"The node is unchanged. VISUAL or EDITOR chooses the editor.",
		}
	}
	return nil
}

// saveEdit writes the edited file to the node, unless another client has changed that.
func (c *call) saveEdit(ctx context.Context, file string, old []byte, before proto.Stat) error {
	data, err := c.readData(file)
	if err != nil {
		return err
	}
	if newline := []byte("\n"); !bytes.HasSuffix(old, newline) {
		data = bytes.TrimSuffix(data, newline) // most editors add it
	}
	if bytes.Equal(data, old) {
		c.printInfo("Not changed")
		return nil
	}
	switch now, err := c.zk.Exists(ctx, c.args[0], false); {
	case err != nil:
		return err
	case now.Czxid != before.Czxid: // a new node can have the same version
		return proto.ErrBadVersion
	}
	_, err = c.zk.Set(ctx, c.args[0], data, before.Version)
	return withSizeHint(err, len(data))
}
