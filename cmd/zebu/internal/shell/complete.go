package shell

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/reeflective/readline"

	"zebu/internal/client"
	"zebu/internal/text/terminal"
)

// completionTimeout is the timeout for requests to the server during completion. Tests raise it.
var completionTimeout = time.Second

// statLimit is the largest number of nodes for which completion checks whether they have children.
// If there are more, it checks none.
const statLimit = 64

// complete is called by the line editor when Tab is pressed. It completes commands, flags and paths
// of existing nodes.
func (s *shell) complete(line []rune, cursor int) readline.Completions {
	values, descriptions := s.candidates(string(line[:cursor]))
	if len(values) == 0 {
		return readline.Completions{}
	}
	if len(values) == 1 && !strings.HasSuffix(values[0], "/") {
		values[0] += " " // the word is complete
	}
	pairs := make([]string, 0, 2*len(values))
	for i, v := range values {
		pairs = append(pairs, v, descriptions[i])
	}
	return readline.CompleteValuesDescribed(pairs...)
}

// candidates returns the words that can complete text, and a description for each, which may be
// empty.
func (s *shell) candidates(text string) (values, descriptions []string) {
	words := strings.Fields(text)
	last := ""
	if len(words) > 0 && !strings.HasSuffix(text, " ") {
		last = words[len(words)-1]
		words = words[:len(words)-1]
	}
	switch {
	case len(words) == 0 || (len(words) == 1 && words[0] == "help"):
		for _, n := range commandNames() {
			if len(n) >= len(last) && strings.EqualFold(n[:len(last)], last) {
				values, descriptions = append(values, n), append(descriptions, commands[n].help)
			}
		}
	case commands[words[0]] == nil:
	case strings.HasPrefix(last, "-"):
		for _, f := range append(slices.Clone(commands[words[0]].flags), outputFlag) {
			if strings.HasPrefix("-"+f.name, last) {
				values, descriptions = append(values, "-"+f.name), append(descriptions, f.help)
			}
		}
	case s.dir != "" && !strings.HasPrefix(last, "/") &&
		strings.Contains(commands[words[0]].args, "path"):
		typed := last[:strings.LastIndexByte(last, '/')+1]
		above := resolve(s.dir, "./"+typed)
		for _, p := range s.completePaths(above + last[len(typed):]) {
			values = append(values, typed+strings.TrimPrefix(p, above))
		}
		descriptions = make([]string, len(values))
	case strings.HasPrefix(last, "/"),
		last == "" && strings.Contains(commands[words[0]].args, "path"):
		values = s.completePaths(last)
		descriptions = make([]string, len(values))
	}
	return values, descriptions
}

// completePaths returns the nodes whose paths begin with prefix, without their descendants. It
// appends a slash to nodes that have children. [withoutSlash] removes the slash before the command
// runs.
func (s *shell) completePaths(prefix string) []string {
	c := s.client()
	if c == nil || !c.State().Alive() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
	defer cancel()
	dir := parent(prefix)
	children, _, err := c.Children(ctx, dir, false)
	if err != nil {
		return nil // the command itself will report the error
	}
	var found []string
	for _, name := range children {
		p := client.Join(dir, name)
		if strings.HasPrefix(p, prefix) && string(terminal.Printable([]byte(p))) == p {
			found = append(found, p)
		}
	}
	if len(found) > statLimit {
		return found
	}
	var asked sync.WaitGroup
	for i, p := range found {
		asked.Go(func() {
			if st, err := c.Exists(ctx, p, false); err == nil && st.NumChildren > 0 {
				found[i] = p + "/"
			}
		})
	}
	asked.Wait()
	return found
}
