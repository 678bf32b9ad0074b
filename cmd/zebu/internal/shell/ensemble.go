package shell

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"zebu/internal/client"
	"zebu/internal/text/textfile"
	"zebu/proto"
	"zebu/quorum"
)

var ensembleCommands = []command{
	{
		name: "config",
		help: "print the ensemble's configuration",
		run:  config,
		flags: []flag{
			statFlag,
			watchFlag,
			{"c", "", "print only the version and the client addresses"},
		},
	},
	{
		name: "reconfig",
		help: "reconfigure the ensemble's membership",
		run:  reconfig,
		flags: []flag{
			statFlag,
			{"v", "version", "only if the configuration has this version, in hexadecimal"},
			{"file", "path", "read all members from a configuration file"},
			{"members", "id=host:port:port;port,…", "replace all members"},
			{"add", "id=host:port:port;port,…", "add or change members"},
			{"remove", "id,…", "remove members"},
		},
	},
}

func config(ctx context.Context, c *call) error {
	data, s, err := c.zk.Config(ctx, c.has("w"))
	if err != nil {
		return withPath(proto.ConfigPath, err)
	}
	text := string(data)
	switch {
	case c.has("c"):
		text = clientConfig(text)
	case data == nil:
		text = "null"
	}
	v := struct {
		Config string    `json:"config"`
		Stat   *statJSON `json:"stat,omitempty"`
	}{Config: text}
	text += "\n"
	if c.has("s") {
		v.Stat = statOf(s)
		text += statText(s)
	}
	return c.emit(v, text)
}

// clientConfig returns the version of a configuration and the client addresses of its servers.
func clientConfig(text string) string {
	version := ""
	var addrs []string
	for _, line := range strings.Split(text, "\n") {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if key == "version" {
			version = value
		}
		if !strings.HasPrefix(key, "server.") {
			continue
		}
		// A server without a client address gives an empty entry.
		_, addr, _ := strings.Cut(value, ";")
		if _, err := strconv.Atoi(addr); err == nil {
			addr = "0.0.0.0:" + addr
		}
		addrs = append(addrs, addr)
	}
	return version + " " + strings.Join(addrs, ",")
}

func reconfig(ctx context.Context, c *call) error {
	whole, parts := c.has("file") || c.has("members"), c.has("add") || c.has("remove")
	switch {
	case !whole && !parts:
		return c.cmd.usageError()
	case whole && parts:
		return &usageError{
			"-file and -members name all members and cannot be used together with -add or -remove",
		}
	case c.has("file") && c.has("members"):
		return &usageError{"-file and -members cannot be used together"}
	}
	r := client.Reconfig{
		Joining: strings.ToLower(c.flags["add"]),
		Leaving: strings.ToLower(c.flags["remove"]),
		Members: strings.ToLower(c.flags["members"]),
		Version: -1,
	}
	if v, ok := c.flags["v"]; ok {
		n, err := strconv.ParseInt(strings.TrimPrefix(v, "0x"), 16, 64)
		if err != nil {
			return &usageError{"-v must be followed by a long (configuration version)"}
		}
		r.Version = n
	}
	if file, ok := c.flags["file"]; ok {
		text, err := textfile.ReadFile(file)
		if err != nil {
			return &usageError{err.Error()}
		}
		r.Members = parseMembers(string(text))
		if r.Members == "" {
			return &usageError{file + " has no line server.N=…"}
		}
	}
	data, s, err := c.zk.Reconfig(ctx, r)
	if errors.Is(err, proto.ErrBadArguments) || errors.Is(err, proto.ErrMarshalling) {
		if current, _, readErr := c.zk.Config(ctx, false); readErr == nil {
			return &hintedError{withPath("", err), whyRefused(string(current), r)}
		}
	}
	if err != nil {
		return withPath("", err)
	}
	text := "Committed new configuration:\n" + string(data) + "\n"
	v := struct {
		Config string    `json:"config"`
		Stat   *statJSON `json:"stat,omitempty"`
	}{Config: string(data)}
	if c.has("s") {
		v.Stat = statOf(s)
		text += statText(s)
	}
	return c.emit(v, text)
}

// whyRefused returns why a server with the given configuration refuses a change, or "". The answer
// has only a code, so this applies the server's rules again.
func whyRefused(config string, r client.Reconfig) string {
	current, err := quorum.ParseConfig(config)
	if err != nil {
		return ""
	}
	request := proto.ReconfigRequest{
		JoiningServers: []byte(r.Joining),
		LeavingServers: []byte(r.Leaving),
	}
	if r.Members != "" {
		request.NewMembers = []byte(r.Members)
	}
	// The server's settings are unknown. What the most lenient ones refuse comes first.
	for _, rules := range []quorum.Rules{{MultiAddress: true}, {Standalone: true}} {
		if _, err := current.Next(&request, rules); err != nil {
			return "The reason: " + err.Error() + "."
		}
	}
	return ""
}

// parseMembers returns the server, group and weight lines of a configuration file, joined by
// commas. It returns "" if there is no server line.
func parseMembers(text string) string {
	var lines []string
	servers := false
	for _, line := range strings.Split(text, "\n") {
		line = strings.ToLower(strings.TrimSpace(line))
		for _, prefix := range []string{"server.", "group.", "weight."} {
			if strings.HasPrefix(line, prefix) {
				lines = append(lines, line)
				servers = servers || prefix == "server."
			}
		}
	}
	if !servers {
		return ""
	}
	return strings.Join(lines, ",")
}
