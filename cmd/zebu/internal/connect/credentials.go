package connect

import (
	"errors"
	"strings"

	"zebu/internal/text/textfile"
)

// Secret returns its argument, or the content of the file if the argument is @file. Credentials in
// a file are not visible to other users of the machine, unlike arguments.
func Secret(arg string) (string, error) {
	file, ok := strings.CutPrefix(arg, "@")
	if !ok {
		return arg, nil
	}
	text, err := textfile.ReadFile(file)
	return strings.TrimSpace(string(text)), err
}

// Auth is an identity for a ZooKeeper session.
type Auth struct{ Scheme, Credentials string }

// ParseAuths parses arguments of the form scheme:credentials or @file.
func ParseAuths(args []string) ([]Auth, error) {
	var auths []Auth
	for _, arg := range args {
		text, err := Secret(arg)
		if err != nil {
			return nil, err
		}
		if text == "ip" || text == "x509" { // each connection has these identities
			continue
		}
		a, err := parseAuth(text)
		if err != nil {
			return nil, err
		}
		auths = append(auths, a)
	}
	return auths, nil
}

func parseAuth(text string) (Auth, error) {
	scheme, credentials, ok := strings.Cut(text, ":")
	if !ok || scheme == "" {
		return Auth{}, errors.New("expected SCHEME:CREDENTIALS, such as digest:user:password")
	}
	return Auth{scheme, credentials}, nil
}
