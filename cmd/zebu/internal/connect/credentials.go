package connect

import (
	"cmp"
	"errors"
	"os"
	"strings"

	"zebu/internal/access/jaas"
	"zebu/internal/client"
	"zebu/internal/sys/textfile"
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

// Login returns the SASL login that the properties of ZooKeeper's client name, or else that in the
// variables of Bitnami's image, or nil. If the credentials cannot be read, there is only a warning,
// as in ZooKeeper's client.
func Login(properties jaas.ClientProperties) (_ client.Login, warnings []string) {
	if !properties.AllowSASL() {
		return nil, nil
	}
	login, err := properties.Login()
	if login == nil && err == nil {
		user, userErr := secretVariable("ZOO_CLIENT_USER")
		password, passwordErr := secretVariable("ZOO_CLIENT_PASSWORD")
		err = cmp.Or(userErr, passwordErr)
		if user != "" && password != "" {
			login = jaas.PasswordLogin(user, password)
		}
	}
	if err != nil {
		return nil, []string{"continuing without SASL: " + err.Error()}
	}
	return login, nil
}

// secretVariable returns the content of the file in NAME_FILE, or else the value of NAME.
func secretVariable(name string) (string, error) {
	if file := os.Getenv(name + "_FILE"); file != "" {
		return Secret("@" + file)
	}
	return strings.TrimRight(os.Getenv(name), "\r\n"), nil
}
