package conf

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// index finds a key by its name. The name of a group of keys ends with a dot.
var index = func() map[string]*keyDef {
	m := make(map[string]*keyDef, len(supported)+len(ignored))
	for i := range supported {
		m[supported[i].name] = &supported[i]
	}
	for i := range ignored {
		m[ignored[i].name] = &ignored[i]
	}
	return m
}()

// find returns the key with this name, or the smallest group that contains it, or nil.
func find(name string) *keyDef {
	if d := index[name]; d != nil {
		return d
	}
	for prefix := name; ; {
		dot := strings.LastIndexByte(prefix, '.')
		if dot < 0 {
			return nil
		}
		if d := index[prefix[:dot+1]]; d != nil {
			return d
		}
		prefix = prefix[:dot]
	}
}

// isNumberedKey reports whether applyNumberedKeys or readDiscovery reads the key.
func isNumberedKey(name string) bool {
	return name == "superUser" ||
		strings.HasPrefix(name, "superUser.") ||
		strings.HasPrefix(name, "authProvider.") ||
		strings.HasPrefix(name, fromPrefix)
}

// warnIgnored warns about all configured keys and properties that have no effect.
func (l *loader) warnIgnored() {
	for _, key := range sortedKeys(l.c.settings) {
		if d := find(key); d != nil && d.warns(l.c.settings[key].Value) {
			l.warnAs(d.severity(), l.c.settings[key].Source, key, d.note)
		}
	}
	for _, name := range sortedKeys(l.c.props) {
		l.warnProperty(name, l.c.props[name])
	}
}

// warnProperty warns about a property. It does not warn if the property has an effect, is silent,
// or belongs neither to ZooKeeper nor to zebu.
func (l *loader) warnProperty(name string, set Setting) {
	src := set.Source
	short, ofZooKeeper := strings.CutPrefix(name, "zookeeper.")
	d := find(short)
	hasKnownPrefix := ofZooKeeper || hasZebuPrefix(name)
	meant := ""
	if ofZooKeeper && index[short] == nil { // it can be in a group, such as "ssl."
		meant = l.misspeltSwitch(short, set.Value)
	}
	switch {
	case hasKnownPrefix && isNumberedKey(short), !hasKnownPrefix && d == nil:
		return
	case d == nil, meant != "":
		message := "unknown key"
		near := cmp.Or(intendedRestriction(short), closestKey(short))
		if near != "" {
			message = "unknown; did you mean " + near + "?"
		}
		if meant != "" || slices.Contains(ownRestrictions, near) {
			l.refuseStart(src, short, message+" That key restricts access, so it is not ignored")
			return
		}
		l.warn(src, short, message)
	case d.alias == name:
	case d.scope == inFile && d.value != nil:
		l.warn(src, name, "has no effect: ZooKeeper reads "+short+" from zoo.cfg only")
	case d.scope == plainProperty && ofZooKeeper:
		l.warn(src, short, "has no effect: ZooKeeper reads the property "+short+
			", which zoo.cfg cannot set; pass -D"+short+"=… or put it in SERVER_JVMFLAGS")
	case (d.scope == asProperty || d.scope == inBoth) && !ofZooKeeper:
		if d.value != nil {
			l.warn(src, name, "has no effect: the property's name is zookeeper."+name)
		}
	case d.warns(set.Value):
		l.warnAs(d.severity(), src, short, d.note)
	}
}

// severity returns the severity of the warning about a key without an effect.
func (d *keyDef) severity() Severity {
	if strings.HasPrefix(d.note, "has no effect") {
		return NoEffect
	}
	return Minor
}

// warns reports whether there is a warning for this value of the key.
func (d *keyDef) warns(text string) bool {
	return d.value == nil && !d.silent && (d.same == "" || !strings.EqualFold(text, d.same))
}

// hasZebuPrefix reports whether a name has one of zebu's own prefixes.
func hasZebuPrefix(name string) bool {
	return strings.HasPrefix(name, "zebu.") ||
		strings.HasPrefix(name, "etcd.") ||
		strings.HasPrefix(name, "discovery.")
}

// closestKey returns the known key that is most similar to name, or "" if none is similar.
func closestKey(name string) string {
	best, distance := "", 1+len(name)/4
	for _, known := range sortedKeys(index) {
		if strings.HasSuffix(known, ".") {
			continue
		}
		if d := editDistance(name, known); d < distance {
			best, distance = known, d
		}
	}
	return best
}

// editDistance ignores case.
func editDistance(a, b string) int {
	return levenshtein.ComputeDistance(strings.ToLower(a), strings.ToLower(b))
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
