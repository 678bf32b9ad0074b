package jaas

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/internal/security/kerberos"
	"zebu/internal/text/textfile"
)

const fileKey = "java.security.auth.login.config"

// QuorumLogin has the credentials with which the servers of an ensemble authenticate each other.
type QuorumLogin struct {
	User, Password string            // this server logs in to others with them
	Users          map[string]string // passwords of the servers that connect to it, by name
	Kerberos       *QuorumKerberos   // replaces the passwords, unless it is nil
}

// PathOf returns the path of a JAAS file. As in Java, the text may be a file URL, and may begin
// with an equals sign.
func PathOf(text string) string {
	path := strings.TrimPrefix(text, "=")
	const scheme = "file:"
	if len(path) < len(scheme) || !strings.EqualFold(path[:len(scheme)], scheme) {
		return path
	}
	path = path[len(scheme):]
	if rest, isLocal := strings.CutPrefix(path, "//localhost/"); isLocal {
		path = "/" + rest
	}
	if decoded, err := url.PathUnescape(path); err == nil {
		path = decoded
	}
	if strings.HasPrefix(path, "/") {
		return "/" + strings.TrimLeft(path, "/")
	}
	return path
}

// readFile reads the JAAS file of a configuration. It returns nil if there is none.
func readFile(c *conf.Config) (File, error) {
	file, err := readUnexpanded(c)
	if err == nil {
		err = expandFile(c, file)
	}
	if err != nil {
		return nil, err
	}
	return file, nil
}

// readUnexpanded is readFile without the expansion of properties.
func readUnexpanded(c *conf.Config) (File, error) {
	if c.Auth.JAASFile == "" {
		return nil, nil
	}
	path := PathOf(c.Auth.JAASFile)
	text, err := textfile.ReadBytes(path)
	if err != nil {
		return nil, c.Fault(fileKey, "cannot be read: "+errorWithoutPath(err))
	}
	file, err := Parse(path, text)
	var syntaxErr *Error
	if errors.As(err, &syntaxErr) {
		source := conf.Source{Kind: conf.FromFile, File: path, Line: syntaxErr.Line}
		return nil, &conf.Error{Source: source, Problem: syntaxErr.Text}
	}
	return file, err
}

// errorWithoutPath returns the text of an error of the file system without the path.
func errorWithoutPath(err error) string {
	var cause *fs.PathError
	if errors.As(err, &cause) {
		err = cause.Err
	}
	return err.Error()
}

// ClientLogin has the credentials with which the server authenticates clients.
type ClientLogin struct {
	// Users contains the passwords for DIGEST-MD5 by name. It is nil if only Kerberos is offered.
	Users    map[string]string
	Kerberos *kerberos.Service // nil if it is not offered
	// Principal is that of the server, or "" without Kerberos.
	Principal string
}

// ClientLoginOf returns nil if SASL is off on the client port. As in ZooKeeper, this is the case if
// there is no JAAS file, or if the file has no section for the client port.
//
// If the section has a Krb5LoginModule and also passwords, clients can use either. ZooKeeper then
// offers only Kerberos.
func ClientLoginOf(c *conf.Config) (*ClientLogin, error) {
	file, err := readFile(c)
	if err != nil {
		return nil, err
	}
	section, ok := file[c.Auth.JAASSection]
	if !ok {
		return nil, nil
	}
	var login ClientLogin
	if m, ok := section.Krb5(); ok {
		var o kerberos.Options
		if login.Kerberos, o, err = clientKerberos(c, m); err != nil {
			return nil, err
		}
		login.Principal = o.Principal.String()
		if len(section.Users()) == 0 {
			return &login, nil
		}
	}
	if login.Users, err = passwords(c, c.Auth.JAASSection, section); err != nil {
		return nil, err
	}
	if c.Auth.SASLSuperPassword != "" {
		login.Users["super"] = c.Auth.SASLSuperPassword
	}
	return &login, nil
}

// passwords returns the passwords of the users in a server's section, by name.
func passwords(c *conf.Config, name string, section Section) (map[string]string, error) {
	users := section.Users()
	_, digest := section.Digest()
	if len(users) == 0 && !digest {
		return nil, c.Fault(fileKey, fmt.Sprintf(
			"section %s: expected a DigestLoginModule with user_NAME=\"password\" lines", name))
	}
	return users, nil
}

// QuorumLoginOf returns the credentials for connections between servers, or nil if the servers do
// not authenticate each other.
func QuorumLoginOf(c *conf.Config) (*QuorumLogin, error) {
	q := &c.Quorum
	if !q.SASL {
		return nil, nil
	}
	if c.Auth.JAASFile == "" {
		return nil, c.Fault("quorum.auth.enableSasl", "needs -D"+fileKey+" to name a JAAS file")
	}
	file, err := readFile(c)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{q.SASLServerSection, q.SASLLearnerSection} {
		if _, ok := file[name].Krb5(); ok {
			return quorumKerberos(c, file)
		}
	}
	users, err := passwords(c, q.SASLServerSection, file[q.SASLServerSection])
	if err != nil {
		return nil, err
	}
	user, password, ok := file[q.SASLLearnerSection].Login()
	if !ok {
		return nil, c.Fault(fileKey, fmt.Sprintf(
			"section %s: expected a DigestLoginModule with username and password",
			q.SASLLearnerSection))
	}
	return &QuorumLogin{User: user, Password: password, Users: users}, nil
}

// Check returns the errors in a configuration's JAAS file that would prevent a server from
// starting. It adds warnings to the configuration.
func Check(c *conf.Config) []error {
	file, err := readFile(c)
	if err != nil {
		return []error{err}
	}
	var errs []error
	if _, err := ClientLoginOf(c); err != nil {
		errs = append(errs, err)
	}
	if login, err := QuorumLoginOf(c); err != nil && c.Distributed() {
		errs = append(errs, err)
	} else if login != nil && login.Kerberos != nil {
		login.Kerberos.warn(c)
	}
	_, offered := file[c.Auth.JAASSection]
	if file != nil && !offered && (c.Auth.HasScheme("sasl") || !c.Quorum.SASL) {
		c.Warn(conf.Warning{
			Source:   c.SourceOf(fileKey),
			Key:      fileKey,
			Severity: conf.Serious,
			Message: fmt.Sprintf("%s has no section %s: clients cannot authenticate with SASL",
				c.Auth.JAASFile, c.Auth.JAASSection),
		})
	}
	warnOfKrb5(c, file)
	warnOfQuotes(c, file)
	return errs
}

// warnOfQuotes warns of typographic quotes, which word processors insert. They would become a part
// of the password.
func warnOfQuotes(c *conf.Config, file File) {
	for _, section := range slices.Sorted(maps.Keys(file)) {
		for _, m := range file[section] {
			for _, option := range slices.Sorted(maps.Keys(m.Options)) {
				if strings.ContainsAny(m.Options[option], "“”„‘’") {
					src := conf.Source{
						Kind: conf.FromFile,
						File: PathOf(c.Auth.JAASFile),
						Line: m.Line,
					}
					c.Warn(conf.Warning{
						Source:   src,
						Key:      section + " " + option,
						Severity: conf.Serious,
						Message: "has typographic quotes, which are a part of the value: " +
							`write straight ones, "`,
					})
				}
			}
		}
	}
}
