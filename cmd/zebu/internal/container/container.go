// Package container is the entry point of the image. It translates the variables and finds the
// volumes of the images that zebu's replaces: the official ZooKeeper image, Confluent's and
// Bitnami's, and the etcd images of the etcd project and of Bitnami
// (docs/install.md#containers). It also does the work of the scripts that Bitnami's charts call
// (docs/bitnami.md).
//
// No variable of these images is dropped silently. One that has no effect gets a warning. If it
// asks for users, TLS or an ensemble, the container ends.
package container

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/sys/exit"
	"zebu/internal/sys/vfs"
)

// container is what the entry point finds at its start.
type container struct {
	*variables
	root string // the directory that stands for /, which only tests set
	// startsServer says that the command is known to start a server with zoo.cfg.
	startsServer bool
	isRunScript  bool // the command is run.sh of Bitnami's ZooKeeper image
	isEtcdPod    bool // the container belongs to Bitnami's etcd chart
	// mayChangeUser says that root runs the default command of an image.
	mayChangeUser bool
}

// Run prepares the container for a command, and replaces the process by that command. It writes
// warnings to out.
func Run(ctx context.Context, args []string, out io.Writer) error {
	c := &container{variables: newVariables(os.Environ(), out)}
	if len(args) > 1 && args[0] == scriptFlag {
		return c.runScript(ctx, args[1], args[2:])
	}
	return c.run(ctx, args)
}

func (c *container) run(ctx context.Context, args []string) error {
	c.mayChangeUser = os.Geteuid() == 0 && args[0] == "zkServer.sh"
	switch program := filepath.Base(args[0]); {
	case strings.HasPrefix(args[0], scriptsDir): // it calls the entry point itself
	case program == "etcd":
		return c.runEtcd(ctx, args)
	case program == "zebu" && len(args) > 1 && args[1] == "etcd":
		return c.runEtcd(ctx, append([]string{"etcd"}, args[2:]...))
	case program == "zebu" && slices.Contains(args, "server"):
		c.warnOfUnread("'zebu server' reads only its arguments. The default command reads it")
	case program == "zebu":
		if err := c.prepareCommand(args); err != nil {
			return err
		}
	case program == "etcdctl", program == "zkCli.sh":
	case program == "zkServer.sh" && slices.Contains(args, "start-foreground") && c.wantsEtcd():
		return c.runEtcd(ctx, []string{"etcd"})
	default:
		c.readScripts(args...)
		c.startsServer = slices.Contains(args, "start-foreground") || slices.Contains(args, "start")
		if err := c.prepareZooKeeper(c.mayChangeUser); err != nil {
			return err
		}
		if c.isRunScript {
			c.awaitFirstPod(ctx, c.config())
		}
	}
	if ctx.Err() != nil {
		return nil // the container has been asked to stop
	}
	return execute(args, c.environ())
}

// path returns the path of a file of the container.
func (c *container) path(name string) string { return c.root + name }

// err returns all problems that have been found as one error, or nil.
func (c *container) err() error {
	if len(c.problems) == 0 {
		return nil
	}
	text := "the container cannot start (docs/install.md#containers)\n  " +
		strings.Join(c.problems, "\n  ")
	return exit.With(exit.Invalid, errors.New(text))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// hasFiles reports whether a name in dir matches the pattern.
func hasFiles(dir, pattern string) bool {
	entries, _ := os.ReadDir(dir) // a missing directory has no files
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		matches, _ := filepath.Match(pattern, e.Name())
		return matches
	})
}

// writeFile replaces a file. Neither an error nor a power failure leaves an incomplete one.
func writeFile(path, text string) error {
	if err := vfs.ReplaceFile(vfs.OS, path, []byte(text)); err != nil {
		return fmt.Errorf("as user %d: %w", os.Geteuid(), err)
	}
	return nil
}
