package kerberos

import (
	"cmp"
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
// password, and only [UserTickets] reads a ticket cache.
var ignoredOptions = []string{
	"clearPass", "debug", "doNotPrompt", "isInitiator", "refreshKrb5Config", "renewTGT", "storeKey",
	"storePass", "ticketCache", "tryFirstPass", "useFirstPass", "useTicketCache",
}

// ReadOptions reads the options of a Krb5LoginModule. The profile has the defaults for the keytab
// and for the realm of the principal.
func ReadOptions(module map[string]string, profile *Profile) (Options, error) {
	o := Options{Keytab: cmp.Or(keytabPath(module["keyTab"]), profile.Keytab)}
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
	case o.Keytab == "":
		return o, errors.New(`Krb5LoginModule: keyTab="FILE" is missing`)
	case module["principal"] == "":
		return o, errors.New(`Krb5LoginModule: principal="NAME/HOST@REALM" is missing`)
	}
	var err error
	o.Principal, err = ParsePrincipal(module["principal"], profile.DefaultRealm)
	if err != nil {
		return o, fmt.Errorf("Krb5LoginModule: %w", err)
	}
	return o, nil
}

// keytabPath removes the prefixes that Java accepts in the name of a keytab. That also turns a file
// URL without a host into a path.
func keytabPath(name string) string {
	for _, prefix := range []string{"FILE:", "ANY:FILE:", "SRVTAB:", "WRFILE:"} {
		if len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix) {
			name = name[len(prefix):]
			break
		}
	}
	for strings.HasPrefix(name, "//") {
		name = name[1:]
	}
	return name
}
