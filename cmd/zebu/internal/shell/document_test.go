package shell

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
)

// specialStrings are texts with a meaning in YAML or JSON, and characters that parsers treat in a
// special way.
var specialStrings = strings.Split(" |  |\t|\n|\n\n|\r|\r\n|a|word|b:|: |#| #|- |?|>|'|\"|\\|\\n|\\ud83d|{|}|[|]|,|&a|*a|!|!!str|!!binary |%|@|`|"+
	"---|...|\n---\n|\n...\n|~|null|true|yes|1|0x1|0o7|1_000|1e3|.5|.inf|1:30|2001-01-01|=|<<|\x00|\x01|\x1b[31m|\x7f|\u0085|\u00a0|\u00ad|\u200b|"+
	"\u2028|\u2029|\u202e|\ue000|\ufeff|\ufffd|\ufffe|\uffff|é|日本|😀|\U0010ffff|\xff|\xc3|\xed\xa0\xbd", "|")

func randomData(r *rand.Rand) []byte {
	var b strings.Builder
	for range r.IntN(8) {
		b.WriteString(specialStrings[r.IntN(len(specialStrings))])
	}
	if b.Len() == 0 && r.IntN(2) == 0 {
		return nil
	}
	return []byte(b.String())
}

// randomPath returns a random path that servers accept.
func randomPath(r *rand.Rand) string {
	for {
		if path := "/" + strings.ReplaceAll(string(randomData(r)), "/", ""); path != "/" && client.CheckPath(path) == nil {
			return path
		}
	}
}

func exportFileOf(nodes treecopy.Tree) exportFile {
	doc := exportFile{Root: "/app"}
	for _, p := range slices.Sorted(maps.Keys(nodes)) {
		doc.Nodes = append(doc.Nodes, exportNode(p, nodes[p]))
	}
	return doc
}

// checkExported writes an export, reads it again, and compares the contents.
func checkExported(t *testing.T, want treecopy.Tree) {
	t.Helper()
	for _, format := range []string{"json", "yaml"} {
		text, err := encode(exportFileOf(want), format)
		require.NoError(t, err)
		_, got, err := decode(text)
		if err != nil {
			t.Fatalf("%v in its own export:\n%s", err, text)
		}
		checkNodes(t, format, want, got)
	}
}

func checkNodes(t *testing.T, how string, want, got treecopy.Tree) {
	t.Helper()
	assert.Len(t, got, len(want), "%s: nodes", how)
	for p, n := range want {
		if !bytes.Equal(got[p].Data, n.Data) || (got[p].Data == nil) != (n.Data == nil) {
			t.Errorf("%s: %q: %q, want %q", how, p, got[p].Data, n.Data)
		}
		if n.ACL != nil && !slices.Equal(got[p].ACL, n.ACL) {
			t.Errorf("%s: %q: ACL %v, want %v", how, p, got[p].ACL, n.ACL)
		}
	}
}

// TestExportIsComplete checks that an export preserves all data, names and ACLs.
func TestExportIsComplete(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 25 {
		nodes := treecopy.Tree{}
		for range 2 * r.IntN(50) {
			id := string(randomData(r))
			nodes[randomPath(r)] = treecopy.Node{Data: randomData(r), ACL: []proto.ACL{{Perms: r.Int32N(32), ID: proto.ID{Scheme: "x509", ID: id}}}}
		}
		checkExported(t, nodes)
		if t.Failed() {
			return
		}
	}
	random := make([]byte, 1<<18)
	for i := range random {
		random[i] = byte(r.Uint32())
	}
	checkExported(t, treecopy.Tree{
		"/binary": {Data: random},
		"/line":   {Data: bytes.Repeat([]byte("a long line "), 1<<18/12)},
		"/lines":  {Data: bytes.Repeat([]byte("\ta line\r\n"), 1<<18/9)},
		"/short":  {Data: bytes.Repeat([]byte("a\n"), 1<<17)},
		"/quotes": {Data: bytes.Repeat([]byte(`"\`), 1<<17)},
	})
}

func FuzzExport(f *testing.F) {
	for _, piece := range specialStrings {
		f.Add([]byte(piece), piece)
	}
	f.Fuzz(func(t *testing.T, data []byte, name string) {
		path := "/" + name
		if client.CheckPath(path) != nil {
			path = "/"
		}
		checkExported(t, treecopy.Tree{path: {Data: data}})
	})
}

// TestReleasedExports reads exports that zebu wrote on 2026-12-18. released.data.json contains
// their data in Base64. Do not replace these files; add new ones.
func TestReleasedExports(t *testing.T) {
	text, err := os.ReadFile("testdata/released.data.json")
	require.NoError(t, err)
	var data map[string][]byte
	require.NoError(t, json.Unmarshal(text, &data))
	want := treecopy.Tree{}
	for p := range data {
		want[p] = treecopy.Node{Data: data[p]}
	}
	for _, file := range []string{"testdata/released.json", "testdata/released.yaml"} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for how, text := range savedAs(string(text)) {
			decoded, err := readExportText(strings.NewReader(text), file)
			require.NoError(t, err, "%s in %s", file, how)
			doc, got, err := decode(decoded)
			require.NoError(t, err, "%s in %s", file, how)
			require.Equal(t, "/app", doc.Root, "%s in %s", file, how)
			if how == "CRLF" && strings.HasSuffix(file, "yaml") {
				continue
			}
			checkNodes(t, file+" in "+how, want, got)
		}
	}
}

// TestExportsOfOthers reads files as people and other programs write them.
func TestExportsOfOthers(t *testing.T) {
	for text, want := range map[string]string{
		// Python, PHP and jq -a write this.
		`{"root": "/app", "nodes": [{"path": "/", "data": "ready \ud83d\ude00"}]}`: "ready 😀",
		// PHP writes this.
		`{"root":"\/app","nodes":[{"path":"\/","data":"a\/b"}]}`:                   "a/b",
		`{"nodes": [{"data": "\u0000\u001b\ufffe", "path": "/"}], "root": "/app"}`: "\x00\x1b\ufffe",
		`{"root": "/app", "nodes": [{"path": "/", "data": 1e3}]}`:                  "1e3",
		// People write this.
		`{"root": "/app", "nodes": [{"path": "/", "data": true,},],}`: "true",
		"{root: /app, nodes: [{path: /, data: a b}]} # note":          "a b",
		// PyYAML writes this.
		"---\nroot: /app\nnodes:\n- path: /\n  data: !!binary |\n    aGVs\n    bG8=\n": "hello",
		"root: /app\nnodes:\n- path: /\n  data: \"a\\\n    b\\u00e9\"\n...\n":          "abé",
		"x: &x {data: 007}\nroot: /app\nnodes:\n- {path: /, <<: *x}\n":                 "",
		"root: /app\nnodes:\n- &x {path: /b, data: 007, acl: }\n- {<<: *x, path: /}\n": "007",
		"root: /app\nnodes:\n- path: /\n  data: >\n    folded\n    text\n":             "folded text\n",

		"{root: /app, nodes: [{path: /, data: a, acl: [{<<: {scheme: ip, id: '::1', perms: r}}]}]}": "a",

		"root: /app\r\nnodes:\r\n- path: /\r\n  data: |\r\n    a\r\n    b\r\n": "a\nb\n",
	} {
		_, nodes, err := decode([]byte(text))
		if want == "" {
			if err == nil {
				t.Errorf("%s: %q, want an error", text, nodes["/"].Data)
			}
			continue
		}
		if err != nil || string(nodes["/"].Data) != want {
			t.Errorf("%s: %q %v, want %q", text, nodes["/"].Data, err, want)
		}
	}
}

// TestRefusedExports checks the messages for files that are not exports. They must name the line.
func TestRefusedExports(t *testing.T) {
	const node = `{"root": "/app", "nodes": [{"path": "/", `
	for text, part := range map[string]string{
		"":             "it is empty",
		"# nothing\n":  "it is empty",
		"just words\n": "line 1: the file is a single value, but must be an object with root and nodes",
		"null":         "line 1: the file is empty, but",
		"/a=b\n/c=d\n": "line 1: the file is a single value",
		"<node/>":      "line 1: the file is a single value",
		"\x89PNG\r\n":  "line 1: the text is not valid UTF-8",
		"root: /a\nnodes:\n- {path: /, data: caf\xe9}\n":         "line 3: the text is not valid UTF-8",
		`[{"path": "/app", "data": "aGVsbG8="}]`:                 "line 1: the file is a list, but must be an object with root and nodes",
		"{\n \"/app\": \"hello\"\n}":                             `line 2: the file has "/app", but can have only root and nodes`,
		`{"root": "/app"}`:                                       `the file has no "nodes"`,
		`{"root": "/app", "nodes": {"/": "x"}}`:                  "nodes is an object, but must be a list",
		`{"root": "/app", "nodes": null}`:                        "nodes is empty, but must be a list",
		`{"root": ["/app"], "nodes": []}`:                        "root is a list, but must be text",
		`{"root": "/app", "nodes": ["/a"]}`:                      "a node is a single value, but must be an object with path, data, base64, acl,",
		`{"root": "/app", "nodes": [{"data": "x"}]}`:             `a node has no "path"`,
		node + `"acl": []}]}`:                                    "at least one entry",
		node + `"defaultAcl": []}]}`:                             "at least one entry",
		node + `"counter": -1}]}`:                                "must not be negative",
		node + `"acl": [], "defaultAcl": []}]}`:                  "cannot be used together",
		node + `"defaultAcl": [{"scheme": "auth"}]}]}`:           `has no "perms"`,
		node + `"acl": [{"scheme": "world", "id": "anyone"}]}]}`: `has no "perms"`,
		node + `"acl": [{"scheme": "auth", "perms": null}]}]}`:   "perms is empty",
		node + `"value": "x"}]}`:                                 `a node has "value"`,
		node + `"data": {"a": 1}}]}`:                             "data is an object, but must be text",
		node + `"acl": "world:anyone:r"}]}`:                      "acl is a single value, but must be a list",
		node + `"acl": ["world:anyone:r"]}]}`:                    "an ACL entry is a single value",
		node + `"data": "a", "data": "b"}]}`:                     "line 1: ",
		node + `"data": "\ud83d"}]}`:                             "line 1: ",
		node + "\"data\": \"a\nb\"}]}":                           "line 1: a line break",
		node + `"data": "x"}]} {}`:                               "line 1: invalid character '{' after",
		node + "\n\"data\": \"x\"":                               "line 2: unexpected end",
		"root: /a\nnodes:\n- path: /\n  path: /b\n":              "line 4: ",
		"x: &x {nodes: 5}\nroot: /a\n<<: *x\n":                   "line 1: ",
		"<<: {nodes: 5}\nroot: /a\n":                             "line 1: unexpected value",
		"root: /a\nnodes: []\n---\nroot: /b\n":                   "line 3: an export must have only one document",
		"root: /a\nnodes: [\n":                                   "line ",
	} {
		_, _, err := decode([]byte(text))
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want %q", text, err, part)
			continue
		}
		for _, word := range []string{"cli.", "type ", "yaml", "json", "struct", "!!", "%!"} {
			assert.NotContains(t, err.Error(), word, text)
		}
	}
	_, _, err := decode(fmt.Appendf(nil, "[%s", strings.Repeat("[", 1<<20)))
	assert.Error(t, err, "a million brackets are an export")
}

func TestExportWithoutNodesCanBeRead(t *testing.T) {
	for _, format := range []string{"json", "yaml"} {
		text, err := encode(exportFile{Root: "/app", Nodes: []fileNode{}}, format)
		require.NoError(t, err)
		_, _, err = decode(text)
		assert.NoError(t, err, "%s", text)
	}
}
