package shell

import (
	"slices"
	"strconv"
	"strings"
)

// flag is an option of a command, written with one dash. If it takes a value, value is the name
// that the usage shows for it.
type flag struct {
	name, value, help string
}

// aclValue is the value of flags that can be repeated. Their lists of entries are joined.
const aclValue = "entry"

// outputFlag is accepted by every command.
var outputFlag = flag{"o", "json|text", "output format"}

// shellFlags belong to 'zebu cli' itself, and not to a command.
var shellFlags = []string{
	"server", "auth", "timeout", "read-only", "waitforconnection", "cacert", "cert", "key",
	"config", "client-configuration",
}

func (c *command) lookupFlag(name string) *flag {
	for i := range c.flags {
		if c.flags[i].name == name {
			return &c.flags[i]
		}
	}
	return nil
}

// parseFlags separates the flags of a command from its arguments. It follows the rules of Apache
// Commons CLI, which zkCli uses: flags may stand anywhere before "--", and several letters may
// share a dash. A value follows its flag immediately, after "=", or as the next word.
func parseFlags(c *command, words []string) (map[string]string, []string, error) {
	set := map[string]string{}
	var args []string
	for i := 0; i < len(words); i++ {
		w := words[i]
		if w == "--" {
			return set, append(args, words[i+1:]...), nil
		}
		if len(w) < 2 || w[0] != '-' || c.noFlags {
			args = append(args, w)
			continue
		}
		names, value, given := strings.Cut(strings.TrimPrefix(w[1:], "-"), "=")
		if names == "" {
			return nil, nil, c.unknownFlag(w)
		}
		if slices.Contains(shellFlags, names) && c.lookupFlag(names) == nil {
			return nil, nil, &usageError{"Unrecognized option: " + w + "\nPut it before the " +
				"command: zebu cli --" + names + " … " + c.name + " …"}
		}
		for names != "" {
			f, rest := c.match(names)
			if f == nil {
				return nil, nil, c.unknownFlag(w)
			}
			if f.value == "" {
				set[f.name] = ""
				names = rest
				continue
			}
			switch {
			case rest != "":
				value = rest
			case given:
			case i+1 < len(words):
				i++
				value = words[i]
			default:
				return nil, nil, &usageError{
					"Missing argument for option: " + f.name + "\n" + c.synopsis(),
				}
			}
			value = unquote(value)
			if earlier, ok := set[f.name]; ok && f.value == aclValue {
				value = earlier + "," + value
			}
			set[f.name] = value
			break
		}
	}
	return set, args, nil
}

// match returns the flag at the beginning of names, and the letters that follow it. It tries the
// whole word first, then the first letter.
func (c *command) match(names string) (_ *flag, rest string) {
	if f := c.lookupFlag(names); f != nil {
		return f, ""
	}
	switch {
	case names == "dry-run" && slices.Contains(c.flags, dryRunFlag):
		return &dryRunFlag, ""
	case names == "dry-run":
		return nil, ""
	case names == "output":
		return &outputFlag, ""
	}
	if f := c.lookupFlag(names[:1]); f != nil {
		return f, names[1:]
	}
	if names[0] == 'o' {
		return &outputFlag, names[1:]
	}
	return nil, ""
}

// unknownFlag returns the error for a word that begins with a dash but is not a flag.
func (c *command) unknownFlag(w string) error {
	return &usageError{"Unrecognized option: " + w + "\n" + c.synopsis() + "\nTo use it as an " +
		"argument, put -- before it."}
}

// unquote removes a pair of quotes around the value of a flag.
func unquote(s string) string {
	if n := len(s); n >= 2 && s[0] == '"' && s[n-1] == '"' && strings.Count(s, `"`) == 2 {
		return s[1 : n-1]
	}
	return s
}

// number returns the value of a flag as an integer of the given size, or def if the flag is not
// set.
func (c *call) number(name string, def int64, bits int) (int64, error) {
	v, ok := c.flags[name]
	if !ok {
		return def, nil
	}
	n, err := strconv.ParseInt(v, 10, bits)
	if err != nil {
		return 0, &usageError{
			"-" + name + " " + v + ": expected a whole number\n" + c.cmd.synopsis(),
		}
	}
	return n, nil
}

// quantity returns the value of a flag that may have a unit, or def if the flag is not set. As in
// zkCli, units are errors with -zkcli.
func (c *call) quantity(name string, def int64, read func(string) (int64, error)) (int64, error) {
	v, ok := c.flags[name]
	if !ok || c.o.Compat {
		return c.number(name, def, 64)
	}
	n, err := read(v)
	if err != nil {
		return 0, &usageError{"-" + name + " " + v + ": " + err.Error() + "\n" + c.cmd.synopsis()}
	}
	return n, nil
}

// version returns the value of -v, or -1, which matches any version.
func (c *call) version() (int32, error) {
	n, err := c.number("v", -1, 32)
	return int32(n), err
}
