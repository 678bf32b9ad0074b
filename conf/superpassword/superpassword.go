// Package superpassword gives test servers a password for the user super, so that the pages of the
// console that need an administrator work without a zoo.cfg.
package superpassword

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
)

// prefix begins the file, which has the format of --auth.
const prefix = "digest:super:"

// Ensure sets a.SuperDigest from the file super.auth in dir, which it creates if necessary. It
// returns the name of that file, or "" if super has a password already.
func Ensure(a *conf.Auth, dir string) (file string, err error) {
	if a.SuperDigest != "" || !a.Digest {
		return "", nil
	}
	file = filepath.Join(dir, "super.auth")
	text, err := os.ReadFile(file)
	if len(text) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) { // a crash can empty it
		text = []byte(prefix + rand.Text() + "\n")
		err = vfs.WriteFile(file, text, 0o600)
	}
	if err != nil {
		return "", err
	}
	password, ok := strings.CutPrefix(strings.TrimSpace(string(text)), prefix)
	if !ok || password == "" {
		return "", fmt.Errorf("%s: expected %sPASSWORD; delete it to get a new one", file, prefix)
	}
	a.SuperDigest = a.DigestID("super:" + password)
	return file, nil
}

// Hint says how to use a file that [Ensure] has returned. It is empty or a whole line.
func Hint(file string) string {
	if file == "" {
		return ""
	}
	return "For history, traffic and sessions, sign in as super. The password follows \"" + prefix +
		"\" in " + ui.AbsPath(file) + "\n"
}
