// Package kdctest runs a KDC for tests: MIT Kerberos from Debian's packages krb5-kdc and
// krb5-admin-server, as an ordinary user, on a free port of 127.0.0.1.
package kdctest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"zebu/test/harness/freeport"
)

// Realm is the realm of the KDC that [Start] returns.
const Realm = "EXAMPLE.COM"

// KDC is a running KDC.
type KDC struct {
	Config string // path of the krb5.conf for its clients
	realm  string
	port   int
	dir    string
	env    []string
}

const clientConfig = `[libdefaults]
default_realm = %[2]s
dns_lookup_kdc = false
dns_lookup_realm = false
dns_canonicalize_hostname = false
rdns = false
udp_preference_limit = 1
[realms]
%[2]s = {
  kdc = 127.0.0.1:%[1]d
}
`

const serverConfig = `[kdcdefaults]
kdc_listen = 127.0.0.1:%[1]d
kdc_tcp_listen = 127.0.0.1:%[1]d
[realms]
%[3]s = {
  database_name = %[2]s/principal
  key_stash_file = %[2]s/stash
  acl_file = %[2]s/acl
  supported_enctypes = aes256-cts:normal aes128-cts:normal aes256-sha2:normal aes128-sha2:normal
}
[logging]
kdc = STDERR
`

// startTimeout limits the time until the KDC serves.
const startTimeout = 30 * time.Second

// Start starts a KDC and stops it with the test. It skips the test if Kerberos is not installed,
// unless CI is set.
func Start(t *testing.T) *KDC {
	t.Helper()
	return StartRealm(t, Realm)
}

// StartRealm is like [Start] for another realm.
func StartRealm(t *testing.T, realm string) *KDC {
	t.Helper()
	for _, program := range []string{"kdb5_util", "krb5kdc", "kadmin.local"} {
		if _, err := find(program); err == nil {
			continue
		}
		const text = "no %s (Debian packages krb5-kdc and krb5-admin-server)"
		if os.Getenv("CI") != "" {
			t.Fatalf(text, program)
		}
		t.Skipf(text, program)
	}
	port, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	k := &KDC{realm: realm, port: port, dir: t.TempDir()}
	k.Config = k.write(t, "krb5.conf", fmt.Sprintf(clientConfig, port, realm))
	profile := k.write(t, "kdc.conf", fmt.Sprintf(serverConfig, port, k.dir, realm))
	k.env = append(os.Environ(), "KRB5_CONFIG="+k.Config, "KRB5_KDC_PROFILE="+profile)
	k.run(t, "kdb5_util", "create", "-s", "-P", "master", "-r", k.realm)
	k.serve(t)
	return k
}

// find returns the path of a program. Debian puts these programs where only root looks.
func find(program string) (string, error) {
	if path, err := exec.LookPath(program); err == nil {
		return path, nil
	}
	return exec.LookPath(filepath.Join("/usr/sbin", program))
}

func (k *KDC) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(k.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (k *KDC) command(t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	path, err := find(program)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, args...)
	cmd.Env, cmd.Dir = k.env, k.dir
	return cmd
}

func (k *KDC) run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := k.command(t, program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
}

// serve starts the KDC and waits until it serves.
func (k *KDC) serve(t *testing.T) {
	t.Helper()
	cmd := k.command(t, "krb5kdc", "-n")
	dieWithParent(cmd)
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	timer := time.AfterFunc(startTimeout, func() { _ = cmd.Process.Kill() })
	var output strings.Builder
	lines := bufio.NewScanner(io.TeeReader(log, &output))
	ready := false
	for !ready && lines.Scan() {
		ready = strings.Contains(lines.Text(), "commencing operation")
	}
	timer.Stop()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for lines.Scan() { // so that the KDC can write its log
		}
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the KDC says:\n%s", output.String())
		}
	})
	if !ready {
		t.Fatal("the KDC does not start")
	}
}

// AddPrincipal adds a principal with random keys and returns the path of its keytab. The keys are
// of the given types, such as aes256-cts, or else of all types with AES.
func (k *KDC) AddPrincipal(t *testing.T, name string, types ...string) string {
	t.Helper()
	k.run(t, "kadmin.local", "-r", k.realm, "-q", "addprinc -randkey "+name)
	keytab := filepath.Join(k.dir, strings.ReplaceAll(name, "/", "-")+".keytab")
	k.ChangeKey(t, name, keytab, types...)
	return keytab
}

// ChangeKey gives a principal new keys and adds them to a keytab.
func (k *KDC) ChangeKey(t *testing.T, name, keytab string, types ...string) {
	t.Helper()
	query := "ktadd -k " + keytab
	if len(types) > 0 {
		query += " -e " + strings.Join(types, ":normal,") + ":normal"
	}
	k.run(t, "kadmin.local", "-r", k.realm, "-q", query+" "+name)
	if _, err := os.Stat(keytab); err != nil { // kadmin.local succeeds in any case
		t.Fatalf("add the keys of %s to a keytab: %v", name, err)
	}
}

// Trust lets the users of another KDC use the services of k. It adds that KDC to k.Config.
func (k *KDC) Trust(t *testing.T, users *KDC) {
	t.Helper()
	for _, kdc := range []*KDC{k, users} {
		kdc.run(t, "kadmin.local", "-r", kdc.realm, "-q",
			"addprinc -pw trust krbtgt/"+k.realm+"@"+users.realm)
	}
	k.write(t, "krb5.conf", fmt.Sprintf(clientConfig, k.port, k.realm)+
		fmt.Sprintf("%s = {\n  kdc = 127.0.0.1:%d\n}\n", users.realm, users.port))
}

// Kinit returns the path of a new ticket cache for a principal.
func (k *KDC) Kinit(t *testing.T, name, keytab string) string {
	t.Helper()
	cache := filepath.Join(t.TempDir(), "tickets")
	k.run(t, "kinit", "-c", cache, "-kt", keytab, name)
	return cache
}
