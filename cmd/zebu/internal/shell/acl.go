package shell

import (
	"context"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"zebu/internal/client"
	"zebu/internal/security/certs"
	"zebu/proto"
)

var aclCommands = []command{
	{
		name:  "getAcl",
		args:  "path",
		help:  "print the ACL of a node",
		min:   1,
		run:   getACL,
		flags: []flag{statFlag, {"R", "", "also print the nodes whose ACL differs from their parent's"}},
	},
	{
		name: "setAcl",
		args: "path [acl]",
		help: "replace the ACL of a node, or add and remove entries",
		min:  1,
		run:  setACL,
		flags: []flag{
			statFlag,
			{"v", "version", "only if the ACL has this version"},
			{"R", "", "apply it to the whole subtree"},
			{"add", aclValue, "grant these permissions, and keep the other entries"},
			{"like", "scheme:id", "let --add grant only what this identity has on each node"},
			{"remove", aclValue, "revoke these permissions, and keep the other entries"},
		},
	},
	{
		name: "addauth",
		args: "scheme [credentials]",
		help: "add an identity to the session",
		min:  1,
		run:  addAuth,
	},
	{name: "whoami", help: "print the identities of the session", run: whoAmI},
}

// inheritWord stands for [proto.InheritMarker] in the text of an ACL.
const inheritWord = "inherit"

// parseACL parses a list of scheme:id:perms or inherit, separated by commas. The id may contain
// colons. Unlike zkCli, which skips entries and letters that it does not know, parseACL returns an
// error, because such an ACL would grant less than the text says.
func parseACL(text string) ([]proto.ACL, error) {
	var acl []proto.ACL
	for more := true; more; {
		var entry string
		entry, text, more = cutEntry(text)
		if entry == inheritWord {
			acl = append(acl, proto.InheritMarker)
			continue
		}
		first, last := strings.IndexByte(entry, ':'), strings.LastIndexByte(entry, ':')
		if first == last {
			return nil, &usageError{entry + " does not have the form scheme:id:perms"}
		}
		bits, err := parsePerms(entry[last+1:])
		if err != nil {
			return nil, err
		}
		id := proto.ID{Scheme: entry[:first], ID: entry[first+1 : last]}
		if id.Scheme == "x509" {
			if id.ID, err = distinguishedName(id.ID); err != nil {
				return nil, &usageError{
					entry + ": the id is not a distinguished name: " + err.Error(),
				}
			}
		}
		acl = append(acl, proto.ACL{Perms: bits, ID: id})
	}
	return acl, nil
}

// newACL parses a whole ACL that is about to be stored.
func (c *call) newACL(text string) ([]proto.ACL, error) {
	acl, err := c.newEntries(text)
	if err == nil && client.IsEmptyACL(acl) {
		err = &usageError{"inherit alone grants nothing: add an entry, as in auth::cdrwa,inherit, " +
			"or keep the current ones with setAcl --add inherit"}
	}
	return acl, err
}

// newEntries parses entries that are about to be stored.
func (c *call) newEntries(text string) ([]proto.ACL, error) {
	acl, err := parseACL(text)
	if err != nil {
		return nil, err
	}
	return acl, c.checkDigests(acl)
}

// checkDigests refuses a digest that is not a hash, except in [Options.Compat] mode. Servers accept
// a password there. It then matches nobody, and is stored in plain text.
func (c *call) checkDigests(acl []proto.ACL) error {
	for _, a := range acl {
		_, hash, _ := strings.Cut(a.ID.ID, ":")
		if a.ID.Scheme == "digest" && !isHash(hash) && !c.o.Compat {
			return &hintedError{&usageError{"A digest entry needs USER:HASH, not a password"},
				"Compute the hash with: printf %s USER:PASSWORD | openssl dgst -sha1 -binary | base64"}
		}
	}
	return nil
}

// isHash reports whether text is the Base64 of an MD5 or SHA hash. Hexadecimal text can look like
// that.
func isHash(text string) bool {
	sum, err := base64.StdEncoding.Strict().DecodeString(text)
	isHex := strings.Trim(text, "0123456789abcdefABCDEF") == ""
	return err == nil && !isHex && slices.Contains([]int{16, 20, 28, 32, 48, 64}, len(sum))
}

// x509Entry matches an entry for a certificate, such as x509:"CN=joe,O=acme":r, with the comma that
// follows. The quotes are optional.
var x509Entry = regexp.MustCompile(`^x509:(".*?[^\\]"|.*?):[a-z]*(,|$)`)

// cutEntry returns the first entry of an ACL, the others, and whether there are others. Unlike
// other ids, that of an x509 entry may contain commas.
func cutEntry(acl string) (entry, rest string, more bool) {
	entry = x509Entry.FindString(acl)
	if entry == "" {
		return strings.Cut(acl, ",")
	}
	rest = acl[len(entry):]
	entry, more = strings.CutSuffix(entry, ",")
	return entry, rest, more
}

// distinguishedName normalises a name as the server does for certificates, because the server
// compares names character by character.
func distinguishedName(id string) (string, error) {
	if len(id) > 1 && id[0] == '"' && id[len(id)-1] == '"' {
		id = id[1 : len(id)-1]
	}
	return certs.ParseName(id)
}

func parsePerms(letters string) (bits int32, err error) {
	for _, letter := range letters {
		bit := client.PermOf(letter)
		if bit == 0 {
			const text = "Unknown perm type: %c (expected letters of cdrwa)"
			return 0, &usageError{fmt.Sprintf(text, letter)}
		}
		bits |= bit
	}
	return bits, nil
}

// aclJSON is an ACL entry as JSON or YAML. If the id is not valid UTF-8, Base64 contains it.
type aclJSON struct {
	Scheme string `json:"scheme" yaml:"scheme"`
	ID     string `json:"id" yaml:"id"`
	Base64 string `json:"base64,omitempty" yaml:"base64,omitempty"`
	Perms  string `json:"perms" yaml:"perms"`
}

func aclsOf(acl []proto.ACL) []aclJSON {
	out := make([]aclJSON, len(acl))
	for i, a := range acl {
		out[i] = aclJSON{Scheme: a.ID.Scheme, ID: a.ID.ID, Perms: client.PermLetters(a.Perms)}
		if !utf8.ValidString(a.ID.ID) {
			out[i].ID = strings.ToValidUTF8(a.ID.ID, "\ufffd")
			out[i].Base64 = base64.StdEncoding.EncodeToString([]byte(a.ID.ID))
		}
	}
	return out
}

// aclText formats an ACL as setAcl reads it.
func aclText(acl []proto.ACL) string {
	entries := make([]string, len(acl))
	for i, a := range acl {
		entries[i] = a.ID.Scheme + ":" + a.ID.ID + ":" + client.PermLetters(a.Perms)
		if a == proto.InheritMarker {
			entries[i] = inheritWord
		}
	}
	return strings.Join(entries, ",")
}

func getACL(ctx context.Context, c *call) error {
	if !c.has("R") {
		return c.eachACL(ctx, func(n *node) error {
			var b strings.Builder
			for _, a := range n.acl {
				if a == proto.InheritMarker && !c.o.Compat { // scripts parse the format of zkCli
					b.WriteString(inheritWord + "\n")
					continue
				}
				fmt.Fprintf(&b, "'%s,'%s\n: %s\n", a.ID.Scheme, a.ID.ID, client.PermLetters(a.Perms))
			}
			return c.emitACL(n, b.String())
		})
	}
	var above [][]proto.ACL // by depth
	return c.walk(ctx, c.args[0], walkOptions{acl: true, skipProtected: true}, func(n *node) error {
		above = append(above[:n.depth], n.acl)
		if n.depth > 0 && client.SameACL(n.acl, above[n.depth-1]) {
			return nil
		}
		return c.emitACL(n, n.path+" "+aclText(n.acl)+"\n")
	})
}

// emitACL prints the ACL of a node, or text. With -s it adds the metadata.
func (c *call) emitACL(n *node, text string) error {
	v := struct {
		Path string    `json:"path"`
		ACL  []aclJSON `json:"acl"`
		Stat *statJSON `json:"stat,omitempty"`
	}{Path: n.path, ACL: aclsOf(n.acl)}
	if c.has("s") {
		v.Stat = statOf(n.stat)
		text += statText(n.stat)
	}
	return c.emit(v, text)
}

func addAuth(ctx context.Context, c *call) error {
	var credentials []byte
	if len(c.args) > 1 {
		credentials = []byte(c.args[1])
	}
	if err := c.zk.AddAuth(ctx, c.args[0], credentials); err != nil {
		return withPath("", err)
	}
	if c.json {
		return c.emit(map[string]string{"scheme": c.args[0]}, "")
	}
	return nil
}

func whoAmI(ctx context.Context, c *call) error {
	infos, err := c.zk.WhoAmI(ctx)
	if err != nil {
		return withPath("", err)
	}
	type identity struct {
		Scheme string `json:"scheme"`
		User   string `json:"user"`
	}
	list := make([]identity, len(infos))
	text := "Auth scheme: User\n"
	for i, info := range infos {
		list[i] = identity{info.AuthScheme, info.User}
		text += info.AuthScheme + ": " + info.User + "\n"
	}
	return c.emit(list, text)
}
