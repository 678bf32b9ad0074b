package container

import (
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"zebu/internal/text/textfile"
)

var (
	// serviceLink matches what Kubernetes and Docker set for other services, such as one with the
	// name zookeeper.
	serviceLink = regexp.MustCompile(`^\w+_(SERVICE_(HOST|PORT\w*)|PORT_\d+_(TCP|UDP|SCTP)\w*|` +
		`ENV_\w+)=|^\w+_PORT=(tcp|udp|sctp)://`)
	// ofImage matches the variables that configure an image of ZooKeeper or etcd.
	ofImage = regexp.MustCompile(`^(ZOO|ZOOKEEPER)_|` + etcdServerVariable.String())
	// critical matches the variables that ask for users, TLS or an ensemble.
	critical = regexp.MustCompile(`(?i)SSL|TLS|CERT|STORE|SECURE|AUTH|SASL|JAAS|KERBEROS|KRB|` +
		`USER|PASSWORD|ACL(_|$)|SERVERS|SERVER[_.]\d|QUORUM|ENSEMBLE|CLUSTER|PEERS`)
	// ofSecret matches the variables whose value does not equal that of a setting by chance.
	ofSecret = regexp.MustCompile(`PASS|DIGEST|STORE$|LOCATION|PATH`)
)

// variables is the environment. It records which variables have been read, and the problems that
// prevent the start.
type variables struct {
	values    map[string]string
	read      map[string]bool
	scripts   string // the text of the command, and of the user's scripts that run before the server
	problems  []string
	out       io.Writer
	lastRetry time.Time // of the last warning about one
}

func newVariables(environ []string, out io.Writer) *variables {
	v := &variables{values: map[string]string{}, read: map[string]bool{}, out: out}
	for _, line := range environ {
		name, value, _ := strings.Cut(line, "=")
		v.values[name] = value
	}
	return v
}

func (v *variables) environ() []string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(v.values)) {
		lines = append(lines, name+"="+v.values[name])
	}
	return lines
}

func (v *variables) failf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(v.problems, text) {
		v.problems = append(v.problems, text)
	}
}

func (v *variables) warnf(format string, args ...any) {
	_, _ = fmt.Fprintf(v.out, "zebu: warning: "+format+"\n", args...)
}

// retryWarningInterval is the shortest time between two warnings about a step that is repeated.
const retryWarningInterval = 10 * time.Second

func (v *variables) warnOfRetry(err error) {
	if time.Since(v.lastRetry) >= retryWarningInterval {
		v.lastRetry = time.Now()
		v.warnf("trying again: %v", err)
	}
}

// isGiven reports whether a variable has a value that comes from the user.
func (v *variables) isGiven(name string) bool {
	value := v.values[name]
	return value != "" && value != imageDefaults[name] && !serviceLink.MatchString(name+"="+value)
}

// given returns the sorted names of the user's variables that match a pattern.
func (v *variables) given(pattern *regexp.Regexp) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.values)), func(name string) bool {
		return !pattern.MatchString(name) || !v.isGiven(name)
	})
}

// get returns the value that the user has given to a variable, or "". As in Bitnami's images,
// NAME_FILE can name a file with the value.
func (v *variables) get(name string) string {
	fileVariable := name + "_FILE"
	v.read[name], v.read[fileVariable] = true, true
	if file := v.values[fileVariable]; file != "" {
		data, err := textfile.ReadFile(file)
		if err != nil {
			v.failf("%s: %v", fileVariable, err)
		} else if len(strings.TrimSpace(string(data))) == 0 {
			v.failf("%s: %s is empty", fileVariable, file)
		}
		return strings.TrimRight(string(data), "\r\n")
	}
	if !v.isGiven(name) {
		return ""
	}
	return strings.TrimRight(v.values[name], "\r\n")
}

// parseSwitch returns the meaning of a word such as yes, and whether it has one.
func parseSwitch(text string) (on, ok bool) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "yes", "true", "1":
		return true, true
	case "no", "false", "0":
		return false, true
	}
	return false, false
}

// getSwitch returns the value of a variable that is yes or no, and whether it is set.
func (v *variables) getSwitch(name string) (on, given bool) {
	text := v.get(name)
	on, given = parseSwitch(text)
	if text != "" && !given {
		v.failf("%s=%s: expected yes or no", name, text)
	}
	return on, given
}

func (v *variables) isOn(name string) bool {
	on, _ := v.getSwitch(name)
	return on
}

// getDuration returns the value of a variable in seconds or with a unit, or 0.
func (v *variables) getDuration(name string) time.Duration {
	text := v.get(name)
	d, err := time.ParseDuration(text)
	if err != nil {
		d, err = time.ParseDuration(text + "s")
	}
	if text != "" && (err != nil || d < 0) {
		v.failf("%s=%q: expected a number of seconds", name, text)
	}
	return d
}

// ignore warns about the variables that match a pattern and have not been read.
func (v *variables) ignore(pattern *regexp.Regexp, reason string) {
	for _, name := range v.given(pattern) {
		if !v.read[name] {
			v.read[name] = true
			v.warnf("%s has no effect: %s", name, reason)
		}
	}
}

// warnOfUnread warns about the images' variables that have not been read.
func (v *variables) warnOfUnread(reason string) { v.ignore(ofImage, reason) }

// maxScript is the size above which a file is taken for a program, in bytes.
const maxScript = 1 << 20

// readScripts records the words of a command, and the text of the files that they name.
func (v *variables) readScripts(words ...string) {
	for word := range strings.FieldsSeq(strings.Join(words, " ")) {
		v.scripts += word + "\n"
		if info, err := os.Stat(word); err == nil && info.Mode().IsRegular() && info.Size() < maxScript {
			text, _ := textfile.ReadBytes(word) // an unreadable script uses no variable
			v.scripts += string(text) + "\n"
		}
	}
}

// isUsedByUser reports whether a variable is the user's own: a script expands it, or Kubernetes has
// expanded it in a setting.
func (v *variables) isUsedByUser(name string) bool {
	if regexp.MustCompile(`\$\{?` + regexp.QuoteMeta(name) + `\b`).MatchString(v.scripts) {
		return true
	}
	value := v.values[name]
	settings := v.values["JVMFLAGS"] + " " + v.values["SERVER_JVMFLAGS"] + " " +
		v.values["ZOO_CFG_EXTRA"] + " "
	return ofSecret.MatchString(name) && strings.Contains(settings, "="+value+" ")
}

// refuseUnread reports a problem for each critical variable that has not been read, and warns about
// the others.
func (v *variables) refuseUnread() {
	for _, name := range v.given(ofImage) {
		on, isSwitch := parseSwitch(v.values[name])
		asksForNothing := isSwitch && on == (name == "ALLOW_NONE_AUTHENTICATION")
		if !asksForNothing && v.isUsedByUser(name) {
			v.read[name] = true
		}
		if !v.read[name] && !asksForNothing && critical.MatchString(name) {
			v.read[name] = true
			v.failf("%s configures users, TLS or an ensemble, but would have no effect: remove "+
				"it, and use ZOO_CFG_EXTRA for zoo.cfg settings", name)
		}
	}
	v.warnOfUnread("zebu's image does not use it")
}

// addJavaOptions puts options before those of SERVER_JVMFLAGS, which therefore take precedence.
func (v *variables) addJavaOptions(options string) {
	if options != "" {
		v.values["SERVER_JVMFLAGS"] = strings.TrimSpace(options + " " + v.values["SERVER_JVMFLAGS"])
	}
}
