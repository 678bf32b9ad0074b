package shell

import (
	"cmp"
	"context"
	"strings"

	"zebu/internal/client"
)

func cd(ctx context.Context, c *call) error {
	path := "/"
	if len(c.args) > 0 {
		path = resolve(cmp.Or(c.dir, "/"), c.args[0])
	}
	_, err := c.zk.Exists(ctx, path, false)
	if err == nil {
		c.setDir(path)
	}
	return c.emitPath(path, err)
}

func (s *shell) setDir(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dir = path
}

// resolve returns the absolute form of a path that may begin with "." and "..". It leaves empty
// names in place, so that "a/$NAME" with an empty variable stays an error.
func resolve(dir, path string) string {
	if dir == "" || path == "" || path[0] == '/' {
		return path
	}
	for {
		first, rest, hasRest := strings.Cut(path, "/")
		if first == ".." {
			dir = parent(dir)
		} else if first != "." {
			return client.Join(dir, path)
		}
		if !hasRest {
			return dir
		}
		path = rest
	}
}

// isPath reports whether argument i is the path of a node.
func (c *command) isPath(i int) bool {
	names := strings.Fields(c.args)
	return i < len(names) && strings.HasPrefix(strings.Trim(names[i], "[]"), "path")
}

// resolveArgs makes the paths among the arguments absolute, if there is a current node.
func (s *shell) resolveArgs(cmd *command, args []string) []string {
	if cmd.name == "ls" && len(args) == 0 && s.dir != "" {
		return []string{s.dir}
	}
	for i := range args {
		if cmd.isPath(i) {
			args[i] = resolve(s.dir, args[i])
		}
	}
	return args
}
