package kerberos

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
)

// Rules turn principals into short names. They have the form of ZooKeeper's property
// security.auth_to_local. The first rule that matches decides.
type Rules []rule

// rule is DEFAULT or RULE:[parts:format](match)s/from/to/g.
type rule struct {
	isDefault bool
	parts     int            // that the principal must have before the realm
	format    []formatItem   // makes the text that match and from apply to
	match     *regexp.Regexp // nil if any text matches
	from      *regexp.Regexp // nil if nothing is replaced
	to        string         // a template of package regexp
	all       bool           // replace all matches of from, not only the first
}

// formatItem is literal text, or a part of the principal if text is empty: 0 is the realm, 1 the
// first part.
type formatItem struct {
	text string
	part int
}

const maxPart = 9 // no principal that a server accepts has more than two

// ParseRules parses rules that are separated by white space. An empty text means DEFAULT.
func ParseRules(text string) (Rules, error) {
	rest := strings.TrimSpace(text)
	if rest == "" {
		return Rules{{isDefault: true}}, nil
	}
	var rules Rules
	for rest != "" {
		var r rule
		var err error
		begin := rest
		if r, rest, err = parseRule(rest); err != nil {
			return nil, fmt.Errorf("rule %d, %.200q: %w", len(rules)+1, begin, err)
		}
		rules = append(rules, r)
		rest = strings.TrimSpace(rest)
	}
	return rules, nil
}

// parseRule parses the rule at the beginning of s. It returns the rule and the rest of s.
func parseRule(s string) (r rule, rest string, err error) {
	if rest, ok := strings.CutPrefix(s, "DEFAULT"); ok {
		return rule{isDefault: true}, rest, nil
	}
	s, ok := strings.CutPrefix(s, "RULE:[")
	if !ok {
		return r, "", errors.New("expected DEFAULT or RULE:[n:format](regular " +
			"expression)s/from/to/")
	}
	head, s, ok := strings.Cut(s, "]")
	if !ok {
		return r, "", errors.New("there is no ] after RULE:[")
	}
	number, format, ok := strings.Cut(head, ":")
	r.parts, err = strconv.Atoi(number)
	if !ok || err != nil || r.parts < 1 || r.parts > maxPart {
		return r, "", fmt.Errorf("expected RULE:[n:format], where n is the number of parts "+
			"before the realm, 1 or 2, not %q", "["+head+"]")
	}
	if r.format, err = parseFormat(format, r.parts); err != nil {
		return r, "", err
	}
	if strings.HasPrefix(s, "(") {
		var match string
		match, s, ok = strings.Cut(s[1:], ")")
		if !ok {
			return r, "", errors.New("there is no ) after the regular expression")
		}
		if _, err = compile(match); err != nil {
			return r, "", fmt.Errorf("regular expression %q, which ends at the first closing "+
				"parenthesis: %w", match, err)
		}
		if r.match, err = compile(`\A(?:` + match + `)\z`); err != nil {
			return r, "", fmt.Errorf("regular expression %q: %w", match, err)
		}
	}
	if strings.HasPrefix(s, "s/") {
		s, err = r.parseReplacement(s[len("s/"):])
	}
	return r, s, err
}

// parseReplacement parses from/to/ or from/to/g. It returns the rest of s.
func (r *rule) parseReplacement(s string) (rest string, err error) {
	from, s, ok := strings.Cut(s, "/")
	to, s, closed := strings.Cut(s, "/")
	if !ok || !closed {
		return "", errors.New("expected s/from/to/ or s/from/to/g")
	}
	if r.from, err = compile(from); err != nil {
		return "", fmt.Errorf("regular expression %q: %w", from, err)
	}
	if r.to, err = template(to, r.from.NumSubexp()); err != nil {
		return "", fmt.Errorf("replacement %q: %w", to, err)
	}
	if strings.HasPrefix(s, "/") {
		return "", errors.New(
			"only g may follow s/from/to/: /L is an option of Hadoop, not of ZooKeeper")
	}
	s, r.all = strings.CutPrefix(s, "g")
	return s, nil
}

func compile(expression string) (*regexp.Regexp, error) {
	re, err := regexp.Compile(expression)
	var cause *syntax.Error
	if errors.As(err, &cause) {
		return nil, fmt.Errorf("%s; look-ahead, look-behind and back references are not supported",
			cause.Code)
	}
	return re, err
}

// parseFormat parses text with $0 for the realm and $1, $2 ... for the parts before it.
func parseFormat(s string, parts int) ([]formatItem, error) {
	var items []formatItem
	for s != "" {
		text, rest, found := strings.Cut(s, "$")
		if text != "" {
			items = append(items, formatItem{text: text})
		}
		if !found {
			break
		}
		digits := len(rest) - len(strings.TrimLeft(rest, "0123456789"))
		n, err := strconv.Atoi(rest[:digits])
		if err != nil || n > parts {
			return nil, fmt.Errorf("format: expected $0 (the realm) to $%d, not $%s",
				parts, rest[:digits])
		}
		items = append(items, formatItem{part: n})
		s = rest[digits:]
	}
	return items, nil
}

// template converts a replacement of Java's regular expressions, which has $1 and \x, to one of
// package regexp.
func template(java string, groups int) (string, error) {
	var b strings.Builder
	for i := 0; i < len(java); i++ {
		switch c := java[i]; c {
		case '\\':
			i++
			if i == len(java) {
				return "", errors.New(`nothing follows the last \`)
			}
			b.WriteString(strings.ReplaceAll(java[i:i+1], "$", "$$"))
		case '$':
			i++
			if i == len(java) || java[i] < '0' || java[i] > '9' || int(java[i]-'0') > groups {
				return "", fmt.Errorf(`expected $0 to $%d after $; write \$ for the character`,
					groups)
			}
			b.WriteString("${" + java[i:i+1] + "}")
		default:
			b.WriteByte(c)
		}
	}
	return b.String(), nil
}

// ShortName returns the short name of a principal, and whether a rule matches. A rule whose result
// is empty or contains / or @ matches nothing, and no further rule is tried.
func (r Rules) ShortName(p Principal, defaultRealm string) (name string, ok bool) {
	for _, rule := range r {
		if name, ok := rule.apply(p, defaultRealm); ok {
			return name, name != "" && !strings.ContainsAny(name, "/@")
		}
	}
	return "", false
}

func (r rule) apply(p Principal, defaultRealm string) (name string, ok bool) {
	if r.isDefault {
		return p.Name, p.Realm == defaultRealm
	}
	parts := p.parts()
	if len(parts) != r.parts {
		return "", false
	}
	for _, item := range r.format {
		switch {
		case item.text != "":
			name += item.text
		case item.part == 0:
			name += p.Realm
		default:
			name += parts[item.part-1]
		}
	}
	switch {
	case r.match != nil && !r.match.MatchString(name):
		return "", false
	case r.from == nil:
	case r.all:
		name = r.from.ReplaceAllString(name, r.to)
	default:
		if at := r.from.FindStringSubmatchIndex(name); at != nil {
			name = name[:at[0]] + string(r.from.ExpandString(nil, r.to, name, at)) + name[at[1]:]
		}
	}
	return name, true
}

// Names turns principals into the ids that ACLs contain.
type Names struct {
	Rules        Rules
	DefaultRealm string // for the rule DEFAULT
	RemoveHost   bool   // kerberos.removeHostFromPrincipal
	RemoveRealm  bool   // kerberos.removeRealmFromPrincipal
}

// ID returns the id of a principal. It is the short name with the host and the realm, unless they
// are to be removed. If no rule matches, the id is the whole principal, so that a user of a foreign
// realm never gets the id of a local user.
func (n Names) ID(p Principal) string {
	id, ok := n.Rules.ShortName(p, n.DefaultRealm)
	if !ok {
		return p.String()
	}
	if p.Host != "" && !n.RemoveHost {
		id += "/" + p.Host
	}
	if !n.RemoveRealm {
		id += "@" + p.Realm
	}
	return id
}
