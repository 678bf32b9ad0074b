package zebutest

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/server/configcheck"
)

// defaults are the settings that differ from ZooKeeper's, unless the test gives another value.
var defaults = map[string]string{
	// Sessions can be as short as two ticks. The other limits stay long, for a busy machine.
	"tickTime":          "100",
	"maxSessionTimeout": "60000",
	"initLimit":         "200",
	"syncLimit":         "100",

	"forceSync":              "no",
	"preAllocSize":           "64",
	"maxClientCnxns":         "0",
	"4lw.commands.whitelist": "*",
	"admin.enableServer":     "false",
	"admin.serverAddress":    "127.0.0.1",
}

// ownKeys matches the keys that a test cannot set: directories, addresses and members.
var ownKeys = regexp.MustCompile(`^(dataDir|dataLogDir|(etcd\.)?clientPort(Address)?|` +
	`(server|group|weight)\..*|peerType|standaloneEnabled|reconfigEnabled|dynamicConfigFile|` +
	`observerMasterPort)$`)

// settingForm matches a setting, with its key and its value. A backslash at the end would continue
// the line.
var settingForm = regexp.MustCompile(`^\s*([\w.-]+) *= *([^\r\n]*[^\\\r\n])?$`)

// parseSettings returns the lines of zoo.cfg that all servers share, and the system properties.
func parseSettings(settings []string) (lines, properties []string, err error) {
	values := maps.Clone(defaults)
	for _, setting := range settings {
		match := settingForm.FindStringSubmatch(setting)
		if match == nil {
			return nil, nil, fmt.Errorf("setting %q: expected key=value or -Dname=value", setting)
		}
		name, isProperty := strings.CutPrefix(match[1], "-D")
		key := strings.TrimPrefix(name, "zookeeper.")
		switch {
		case ownKeys.MatchString(key):
			return nil, nil, fmt.Errorf("setting %q: zebutest chooses the directories, the "+
				"addresses and the members itself", setting)
		case isProperty:
			properties = append(properties, name+"="+match[2])
			delete(values, key) // zoo.cfg would take precedence
		default:
			values[name] = match[2]
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		lines = append(lines, key+"="+values[key])
	}
	return lines, properties, nil
}

func (s *Server) configFile() string { return filepath.Join(s.dir, "zoo.cfg") }

// writeConfig creates the server's directory, with myid and a zoo.cfg that has the shared lines.
func (s *Server) writeConfig(shared []string) error {
	lines := slices.Concat(shared, portLines("clientPort", s.clientAddr),
		portLines("etcd.clientPort", s.etcdAddr), []string{"dataDir=" + filepath.ToSlash(s.dir)})
	if s.group.network != nil {
		lines = append(lines, "standaloneEnabled=false")
		for _, m := range s.group.servers {
			lines = append(lines, serverLine(m.id, m.clientAddr))
		}
	}
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(s.configFile(), encodeLines(lines), 0o600),
		os.WriteFile(filepath.Join(s.dir, "myid"), fmt.Appendln(nil, s.id), 0o600),
	)
}

// encodeLines returns the text of a zoo.cfg. That is not read as UTF-8, so other characters than
// ASCII need escapes. They occur in temporary directories, which have the name of the test.
func encodeLines(lines []string) (text []byte) {
	for _, unit := range utf16.Encode([]rune(strings.Join(lines, "\n") + "\n")) {
		if unit > unicode.MaxASCII {
			text = fmt.Appendf(text, `\u%04x`, unit)
		} else {
			text = append(text, byte(unit))
		}
	}
	return text
}

func portLines(key, addr string) []string {
	host, port, _ := net.SplitHostPort(addr) // it is the address of a socket
	return []string{key + "=" + port, key + "Address=" + host}
}

// loadConfig reads zoo.cfg as 'zebu server' does, but without the environment.
func (s *Server) loadConfig() (*conf.Config, error) {
	cfg, errs := conf.Inspect(conf.Options{File: s.configFile(), Define: s.group.properties})
	errs = append(errs, configcheck.StartErrors(cfg)...)
	for _, w := range cfg.Warnings() {
		if isMistake(w) {
			errs = append(errs, errors.New(w.Key+": "+w.Message))
		} else if _, isDefault := defaults[w.Key]; !isDefault {
			s.log.Warn("configuration: "+w.Message, zap.String("key", w.Key))
		}
	}
	if len(errs) > 0 {
		return nil, errs
	}
	// All members serve the etcd API. If they did not know that, they would refuse its first write
	// while one of them is down.
	cfg.Etcd.Member = s.group.network != nil
	return cfg, nil
}

// isMistake reports whether a warning is about a key that is misspelled or in the wrong place. A
// server ignores such a key, but a test would not test what its author thinks.
func isMistake(w conf.Warning) bool {
	isMisplaced := w.Severity == conf.Minor && strings.HasPrefix(w.Message, "has no effect")
	return isMisplaced || strings.HasPrefix(w.Message, "unknown")
}
