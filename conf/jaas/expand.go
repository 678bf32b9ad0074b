package jaas

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/user"
	"slices"
	"strings"

	"zebu/conf"
)

// expand replaces ${name} in the value of an option as Java does. ${/} is the separator of paths.
// ${{text}} and a ${ without an end stay as they are. Values are not expanded again.
func expand(value string, property func(name string) (string, bool)) (string, error) {
	var out strings.Builder
	for rest := value; ; {
		before, after, found := strings.Cut(rest, "${")
		out.WriteString(before)
		end := "}"
		if strings.HasPrefix(after, "{") {
			end = "}}"
		}
		name, after, closed := strings.Cut(after, end)
		switch {
		case !found && value != "" && out.Len() == 0:
			return "", errors.New("its system property is empty")
		case !found:
			return out.String(), nil
		case !closed:
			out.WriteString("${" + name)
		case end == "}}":
			out.WriteString("${" + name + end)
		default:
			text, ok := property(name)
			if !ok {
				return "", fmt.Errorf("the system property %s is not set: pass -D%[1]s=VALUE", name)
			}
			out.WriteString(text)
		}
		rest = after
	}
}

// property returns a system property of the configuration, or one that Java sets itself.
func property(c *conf.Config, name string) (string, bool) {
	if value, ok := c.Property(name); ok && name != "/" {
		return value, true
	}
	return javaProperty(name)
}

func javaProperty(name string) (string, bool) {
	switch name {
	case "/", "file.separator":
		return string(os.PathSeparator), true
	case "java.io.tmpdir":
		return os.TempDir(), true
	case "user.dir":
		dir, err := os.Getwd()
		return dir, err == nil
	case "user.name", "user.home":
		u, err := user.Current()
		if err != nil {
			return "", false
		}
		if name == "user.home" {
			return u.HomeDir, true
		}
		return u.Username, true
	}
	return "", false
}

// usedSections returns the names of the sections that a server reads.
func usedSections(c *conf.Config) []string {
	sections := []string{c.Auth.JAASSection}
	if c.Quorum.SASL {
		sections = append(sections, c.Quorum.SASLServerSection, c.Quorum.SASLLearnerSection)
	}
	return slices.Compact(slices.Sorted(slices.Values(sections)))
}

// expandFile expands the options of the sections that a server reads.
func expandFile(c *conf.Config, file File) error {
	lookup := func(name string) (string, bool) { return property(c, name) }
	for _, section := range usedSections(c) {
		for _, m := range file[section] {
			src := conf.Source{Kind: conf.FromFile, File: PathOf(c.Auth.JAASFile), Line: m.Line}
			for _, option := range slices.Sorted(maps.Keys(m.Options)) {
				key := section + " " + option
				value, err := expand(m.Options[option], lookup)
				if err != nil {
					return &conf.Error{Source: src, Key: key, Problem: err.Error()}
				}
				m.Options[option] = value
			}
		}
	}
	return nil
}

// PublicProperties is [conf.Config.Properties] without those that the JAAS file uses in passwords.
func PublicProperties(c *conf.Config) map[string]string {
	properties := c.Properties()
	file, err := readUnexpanded(c)
	if err != nil {
		return properties // the server does not start
	}
	hide := func(name string) (string, bool) {
		delete(properties, name)
		return name, true
	}
	for _, section := range file {
		for _, m := range section {
			for option, value := range m.Options {
				if option == "password" || strings.HasPrefix(option, "user_") {
					_, _ = expand(value, hide) // only the names matter
				}
			}
		}
	}
	return properties
}
