package conf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// utf16le returns s in UTF-16 with a byte order mark, the format of Notepad.
func utf16le(s string) string {
	b := []byte{0xFF, 0xFE}
	for _, u := range utf16.Encode([]rune(s)) {
		b = append(b, byte(u), byte(u>>8))
	}
	return string(b)
}

// TestSavedFiles loads zoo.cfg in formats that result from editors, Windows and copied text.
func TestSavedFiles(t *testing.T) {
	const plain = "tickTime=5000\ndataDir=/data\nclientPort=2181\n4lw.commands.whitelist=srvr, mntr\n"
	for _, tt := range []struct {
		name, text string
		warning    string // empty if ZooKeeper reads the file in the same way or not at all
	}{
		{"plain", plain, ""},
		{"byte order mark", "\uFEFF" + plain, "a byte order mark (U+FEFF) is next to the key"},
		{"byte order mark before a comment", "\uFEFF# mine\n" + plain, ""},
		{"UTF-16", utf16le(plain), ""},
		{"CRLF", strings.ReplaceAll(plain, "\n", "\r\n"), ""},
		{"CR", strings.ReplaceAll(plain, "\n", "\r"), ""},
		{"no newline at the end", strings.TrimSuffix(plain, "\n"), ""},
		{"blanks at line ends", strings.ReplaceAll(plain, "\n", " \t\n"), ""},
		{"Ctrl-Z at the end", plain + "\x1a", ""},
		{"zeros at the end", plain + "\x00\x00\x00", ""},
		{"no-break space before a key", "\u00a0" + plain, "a no-break space (U+00A0) is next to the key"},
		{"no-break space behind a key", strings.Replace(plain, "=", "\u00a0=", 1), "a no-break space (U+00A0) is next to the key"},
		{"no-break space behind a number", strings.Replace(plain, "5000", "5000\u00a0", 1), "a no-break space (U+00A0) is in the value"},
		{"no-break space in Latin-1", strings.Replace(plain, "5000", "5000\xa0", 1), "a no-break space (U+00A0) is in the value"},
		{"no-break space in a list", strings.Replace(plain, "srvr, mntr", "srvr,\u00a0mntr", 1), "a no-break space (U+00A0) is in the value"},
		{"zero width space", strings.Replace(plain, "5000", "\u200b5000", 1), "a zero width space (U+200B) is in the value"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, err := loadText(t, tt.text, Options{})
			require.NoError(t, err)
			assert.EqualValues(t, 5000, c.TickTime)
			assert.Equal(t, "/data", c.DataDir)
			assert.Equal(t, 2181, c.Client.Addr.Port)
			assert.Equal(t, "srvr mntr", strings.Join(c.FourLetterWords, " "))
			warnings := c.Warnings()
			unexpected := tt.warning == "" && len(warnings) > 0
			missing := tt.warning != "" && (len(warnings) != 1 || !strings.Contains(warnings[0].Message, tt.warning))
			if unexpected || missing {
				t.Errorf("warnings %v, want %q", warnings, tt.warning)
			}
		})
	}
}

// TestUTF16Characters checks that characters of a UTF-16 file are kept. ZooKeeper cannot read such
// a file.
func TestUTF16Characters(t *testing.T) {
	c := mustLoad(t, utf16le("dataDir=/srv/zoü/\\ü/🔬\nclientPort=2181\n"), Options{})
	assert.Equal(t, "/srv/zoü/ü/🔬", c.DataDir)
	assert.Empty(t, c.Warnings())
}

func TestNoTextFile(t *testing.T) {
	for text, want := range map[string]string{
		"tickTime=5\n\x00\x00clientPort=1\n": "zoo.cfg:1: the file contains zero bytes",
		"a=1\n" + utf16le("tickTime=5")[2:]:  "it is partly UTF-16",
		utf16le("tickTime=5")[2:]:            "UTF-16 without a byte order mark",
		utf16le("tickTime=5")[:13]:           "zoo.cfg:1: the file is invalid UTF-16 text",
	} {
		_, err := loadText(t, text, Options{})
		assert.ErrorContains(t, err, want, "%q", text)
	}
}

// TestLiteralText checks that text which ZooKeeper uses literally is kept, with a warning.
func TestLiteralText(t *testing.T) {
	for _, tt := range []struct{ text, dataDir, warning string }{
		{"/srv/zk # snapshots", "/srv/zk # snapshots", "a comment must be on its own line"},
		{"/srv/zk\t#snapshots", "/srv/zk\t#snapshots", "a comment must be on its own line"},
		{"/srv/zk // snapshots", "/srv/zk // snapshots", "a comment must be on its own line"},
		{"/srv/zk ; snapshots", "/srv/zk ; snapshots", "a comment must be on its own line"},
		{"/srv/zk#1", "/srv/zk#1", ""},
		{`/srv/zk \# 1`, "/srv/zk # 1", ""},
		{"/srv/my data", "/srv/my data", ""},
		{`"/srv/zk"`, `"/srv/zk"`, "quotes are part of the value"},
		{"'/srv/zk'", "'/srv/zk'", "quotes are part of the value"},
		{"~/zk", "~/zk", "~ is not expanded"},
		{"$HOME/zk", "$HOME/zk", "$HOME is not expanded"},
		{"${ZK_DATA}/zk", "${ZK_DATA}/zk", "${ZK_DATA} is not expanded"},
		{"%APPDATA%/zk", "%APPDATA%/zk", "%APPDATA% is not expanded"},
		{"/srv/zoü", "/srv/zoÃ¼", `"/srv/zoÃ¼", because ZooKeeper reads the file as ISO-8859-1; write /srv/zo\u00fc for "/srv/zoü"`},
		{"/srv/zo\xfc", "/srv/zoü", `"/srv/zoü", because ZooKeeper reads the file as ISO-8859-1`},
		{`/srv/zo\u00fc`, "/srv/zoü", ""},
		{"/srv/zk\u00a0", "/srv/zkÂ\u00a0", "a no-break space (U+00A0)"},
		{`C:\zk\data`, "C:zkdata", `a single backslash is removed: write \\ or /`},
		{`/srv/a\ b\:c`, "/srv/a b:c", ""},
		{"/srv/zk\\\nmaxClientCnxns=7", "/srv/zkmaxClientCnxns=7", "a backslash at the end of a line joins the next line to it: maxClientCnxns=7"},
		{"/srv/zk,", "/srv/zk,", ""},
	} {
		t.Run(tt.text, func(t *testing.T) {
			c := mustLoad(t, "clientPort=2181\ndataDir="+tt.text+"\n", Options{})
			var got []string
			for _, w := range c.Warnings() {
				if w.Key == "dataDir" && !strings.Contains(w.Message, "is relative") {
					got = append(got, w.Message)
				}
			}
			if c.DataDir != tt.dataDir {
				t.Errorf("dataDir %q, want %q", c.DataDir, tt.dataDir)
			}
			unexpected := tt.warning == "" && len(got) > 0
			missing := tt.warning != "" && (len(got) != 1 || !strings.Contains(got[0], tt.warning))
			if unexpected || missing {
				t.Errorf("warnings %q, want %q", got, tt.warning)
			}
		})
	}
}

// TestCausesOfFaults checks that the error for an invalid value contains the probable cause.
func TestCausesOfFaults(t *testing.T) {
	for _, tt := range []struct{ line, want string }{
		{"clientPort=2181 # clients", "expected a port number from 0 to 65535; a comment must be on its own line"},
		{`clientPort="2181"`, "quotes are part of the value"},
		{"clientPort=" + strings.Repeat("1", 59) + `\u00fc`, "1…: expected"},
		{"clientPort=${PORT}", "${PORT} is not expanded"},
		{"clientPort=2181\naudit.enable=true # always", "a comment must be on its own line"},
		{"clientPort=2181\nserver.1=zk1:2888:3888 # first", "a comment must be on its own line"},
	} {
		_, err := loadText(t, "dataDir=/data\n"+tt.line+"\n", Options{})
		assert.ErrorContains(t, err, tt.want, tt.line)
	}
	_, err := loadText(t, "datadir=/data\nClientPort=2181\n", Options{})
	for _, want := range []string{"dataDir: is not set; line 1 has datadir", "clientPort: is not set; line 2 has ClientPort"} {
		assert.ErrorContains(t, err, want)
	}
}

func TestSavedMyID(t *testing.T) {
	for _, tt := range []struct {
		text string
		id   int64
		want string // part of the error
	}{
		{"7", 7, ""},
		{"7\n", 7, ""},
		{"7\r\n", 7, ""},
		{"7\r", 7, ""},
		{"\uFEFF7\n", 7, ""},
		{utf16le("7\r\n"), 7, ""},
		{utf16le("7") + "\x00\x00\x00", 7, ""},
		{"7\n\x00", 7, ""},
		{utf16le("17")[2:], 0, "UTF-16"},
		{" 7 \t\n", 7, ""},
		{"7\u00a0\n", 7, ""},
		{"\n7\n", 7, ""},
		{"+7\n", 7, ""},
		{"7\nsomething else\n", 7, ""},
		{"300\n", 300, ""},
		{"", 0, "is empty"},
		{"\n", 0, "is empty"},
		{"7 # this server", 0, "expected this server's id, alone on the first line; a comment"},
		{"myid=7", 0, "expected this server's id, alone on the first line"},
		{`"7"`, 0, "quotes"},
		{"-7", 0, "expected this server's id"},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "myid"), []byte(tt.text), 0o644))
		c, err := loadText(t, "dataDir="+dir+"\nclientPort=2181\n", Options{})
		switch {
		case tt.want == "" && err != nil:
			t.Errorf("%q: got %v, want no error", tt.text, err)
		case tt.want == "" && int64(c.Quorum.ServerID) != tt.id:
			t.Errorf("%q: got the id %d, want %d", tt.text, c.Quorum.ServerID, tt.id)
		case tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)):
			t.Errorf("%q: error %v, want %s", tt.text, err, tt.want)
		}
	}
}

// Each pair of the appended bytes is a valid character, so the line could pass as an unknown key.
func TestLineAppendedToUTF16(t *testing.T) {
	const line = "ssl.keyStore.password=secret"
	little := utf16le("dataDir=/srv/zk\r\nclientPort=2181\r\n")
	big := "\xfe\xff\x00" + little[2:len(little)-1]
	for _, text := range []string{
		little + line,
		little + line + "\r\n" + utf16le("tickTime=5\r\n")[2:],
		little + "# " + line + "\r\n" + utf16le("tickTime=5\r\n"),
		big + line + "\r\n",
		little + "unknown=12",
		little + utf16le("# end")[2:] + "\r\nssl.crl=true",
		little + utf16le("# end")[2:] + "server.4=a:1:2",
		little + utf16le("# end")[2:] + "superUser=ab",
		little + utf16le("# end")[2:] + "authProvider.1=x.Y",
		little + utf16le("# end")[2:] + "requireClientAuthScheme=sasl",
		little + utf16le("dataDir=/srv")[2:] + "\r\n" + line + utf16le("\r\n")[2:],
	} {
		_, err := loadText(t, text, Options{})
		require.ErrorContains(t, err, "is in another encoding")
		assert.NotRegexp(t, `[^\n -~]|\\u`, err.Error(), "the line must not be printed")
	}
	for _, text := range []string{big, little + utf16le("# größer\r\ntickTime=5\r\n# 上海数据机房=以上")} {
		assert.Equal(t, "/srv/zk", mustLoad(t, text, Options{}).DataDir)
	}
}

// A rollback needs a file that ZooKeeper can read.
func TestValuesThatZooKeeperCannotParse(t *testing.T) {
	for line, want := range map[string]string{
		"maxClientCnxns=16":            "",
		"maxClientCnxns=0x10":          "16",
		"maxClientCnxns=16\\u200b":     "16",
		"reconfigEnabled=false":        "",
		"reconfigEnabled=false\\u200b": "false",
		"cnxTimeout=0x100":             "256",
		"dataLogDir=/a\\u200b":         "",
		"snapCount=0x1000":             "",
		"autopurge.purgeInterval=30m":  "30m",
	} {
		got := ""
		for _, v := range mustLoad(t, base+line, Options{}).ExtendedValues() {
			got += v.Value
		}
		assert.Equal(t, want, got, line)
	}
}

func TestZerosThatACrashHasLeftAreIgnored(t *testing.T) {
	for data, want := range map[string]string{
		"a=1\x00\x00":              "a=1",
		"\xff\xfea\x00\x00\x00":    "a",
		"\xfe\xff\x01\x00\x00\x00": "\u0100",
	} {
		got, err := decodePadded([]byte(data))
		assert.NoError(t, err, "%q", data)
		assert.Equal(t, want, string(got))
	}
}
