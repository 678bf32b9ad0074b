package kerberos

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Options are the options of a Krb5LoginModule in a JAAS file that have an effect.
type Options struct {
	Keytab    string // path
	Principal Principal
	Unknown   []string // names of options that the module does not have, sorted
}

// ignoredOptions are the options of Krb5LoginModule without effect: this package never asks for a
// password, and has no ticket cache.
var ignoredOptions = []string{
	"clearPass", "debug", "doNotPrompt", "isInitiator", "refreshKrb5Config", "renewTGT", "storeKey",
	"storePass", "ticketCache", "tryFirstPass", "useFirstPass", "useTicketCache",
}

// ReadOptions reads the options of a Krb5LoginModule. defaultRealm is for a principal without a
// realm.
func ReadOptions(module map[string]string, defaultRealm string) (Options, error) {
	var o Options
	read := []string{"keyTab", "principal", "useKeyTab"}
	for _, name := range slices.Sorted(maps.Keys(module)) {
		if !slices.Contains(read, name) && !slices.Contains(ignoredOptions, name) {
			o.Unknown = append(o.Unknown, name)
		}
	}
	switch {
	case !strings.EqualFold(module["useKeyTab"], "true"):
		return o, errors.New("Krb5LoginModule: useKeyTab=true is missing: passwords and ticket " +
			"caches are not supported")
	case module["keyTab"] == "":
		return o, errors.New(`Krb5LoginModule: keyTab="FILE" is missing`)
	case module["principal"] == "":
		return o, errors.New(`Krb5LoginModule: principal="NAME/HOST@REALM" is missing`)
	}
	o.Keytab = strings.TrimPrefix(module["keyTab"], "FILE:")
	var err error
	if o.Principal, err = ParsePrincipal(module["principal"], defaultRealm); err != nil {
		return o, fmt.Errorf("Krb5LoginModule: %w", err)
	}
	return o, nil
}

// DefaultRealm returns the default_realm in the text of a krb5.conf, or "". It does not follow
// include and includedir.
func DefaultRealm(krb5conf []byte) string {
	section, realm := "", ""
	for lines := bufio.NewScanner(bytes.NewReader(krb5conf)); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		if strings.HasPrefix(line, "[") {
			section = line
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		if ok && section == "[libdefaults]" && strings.TrimSpace(name) == "default_realm" {
			realm = strings.Trim(strings.TrimSpace(value), `"`)
		}
	}
	return realm
}
