package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"zebu/test/harness/peers"
)

// Option changes the command or the profile of a Chromium before it starts.
type Option func(cmd *exec.Cmd, profile string) error

const resolverFlag = "--host-resolver-rules="

// WithHost resolves one host name, to an address that the test owns.
func WithHost(name, ip string) Option {
	return func(cmd *exec.Cmd, _ string) error {
		rules := fmt.Sprintf("%sMAP %s %s, MAP * ~NOTFOUND, EXCLUDE %[3]s", resolverFlag, name, ip)
		cmd.Args = slices.DeleteFunc(cmd.Args, func(arg string) bool {
			return strings.HasPrefix(arg, resolverFlag)
		})
		cmd.Args = append(cmd.Args, rules, "--no-proxy-server")
		return nil
	}
}

// selectCertificate makes Chromium present its certificate without asking the user.
const selectCertificate = `{"profile": {"content_settings": {"exceptions": {
	"auto_select_certificate": {"*,*": {"setting": {"filters": [{}]}}}}}}}`

// WithCertificate presents the client certificate of a directory with tls.crt and tls.key, and
// trusts its ca.crt. It works only on Linux, where Chromium has these in the user's NSS database.
// If the directory has the tls.p12 of 'zebu config cert', Chromium gets that file.
func WithCertificate(dir string) Option {
	return func(cmd *exec.Cmd, profile string) error {
		database, settings := filepath.Join(profile, ".pki/nssdb"), filepath.Join(profile, "Default")
		bundle, nss := filepath.Join(profile, "client.p12"), "sql:"+database
		export := []string{"openssl", "pkcs12", "-export", "-in", "tls.crt", "-inkey", "tls.key",
			"-passout", "pass:", "-out", bundle}
		password, err := os.ReadFile(filepath.Join(dir, "tls.p12.password"))
		if err == nil {
			export = []string{"cp", "tls.p12", bundle}
		}
		for _, args := range [][]string{
			{"mkdir", "-p", database, settings},
			export,
			{"certutil", "-d", nss, "-N", "--empty-password"},
			{"certutil", "-d", nss, "-A", "-n", "authority", "-t", "C,,", "-i", "ca.crt"},
			{"pk12util", "-d", nss, "-i", bundle, "-W", strings.TrimSpace(string(password))},
		} {
			step := exec.Command(args[0], args[1:]...)
			if step.Err != nil {
				return &peers.Missing{What: args[0], Why: "it needs openssl and libnss3-tools"}
			}
			step.Dir = dir
			if out, err := step.CombinedOutput(); err != nil {
				return fmt.Errorf("%s: %w: %s", args[0], err, out)
			}
		}
		cmd.Env = append(cmd.Environ(), "HOME="+profile)
		return os.WriteFile(filepath.Join(settings, "Preferences"), []byte(selectCertificate), 0o600)
	}
}
