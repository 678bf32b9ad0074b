package zktls_test

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"zebu/recipes"
	"zebu/server/servertest"
	"zebu/test/harness/certstest"
	"zebu/test/harness/tooltest"
	"zebu/zktls"
)

func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Fatalf("error %v, want %q", err, want)
	}
}

func lock(t *testing.T, addr string, o recipes.Options) error {
	c, err := recipes.Connect([]string{addr}, o)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = recipes.NewMutex(c, "/lock", recipes.LockOptions{}).Lock(ctx)
	return err
}

func handshake(addr string, config *tls.Config) error {
	c, err := tls.Dial("tcp", addr, config)
	if err == nil {
		c.Close()
	}
	return err
}

func TestFromEnv(t *testing.T) {
	authority := certstest.Authority(t, "CA")
	config := certstest.ServerConfig(t, authority, certstest.Server(t, authority, "127.0.0.1"))
	plain := servertest.Start(t)
	addr := certstest.Proxy(t, plain, config)
	files := certstest.Dir(t, certstest.Client(t, authority, "joe"), authority)
	t.Setenv("CLIENT_JVMFLAGS",
		"-Dzookeeper.ssl.keyStore.location="+files+" -Dzookeeper.ssl.trustStore.location="+files)

	t.Setenv("JVMFLAGS", "")
	forHost, err := zktls.FromEnv()
	checkError(t, err, "")
	checkError(t, lock(t, plain, recipes.Options{TLSForHost: forHost}), "")

	t.Setenv("JVMFLAGS", "-Dzookeeper.client.secure=true")
	forHost, err = zktls.FromEnv()
	checkError(t, err, "")
	checkError(t, lock(t, addr, recipes.Options{TLSForHost: forHost}), "")
	checkError(t, lock(t, addr, recipes.Options{TLSForHost: forHost, TLS: config}), "combined")
	checkError(t, handshake(addr, forHost("127.0.0.2")), "expected 127.0.0.2")

	// The same function uses a new trust store.
	other := certstest.Authority(t, "Other")
	const trust = "/ca.crt"
	checkError(t, os.Rename(certstest.Dir(t, other, other)+trust, files+trust), "")
	checkError(t, handshake(addr, forHost("127.0.0.1")), "is signed by CN=CA")

	checkError(t, os.Remove(files+trust), "")
	_, err = zktls.FromEnv()
	checkError(t, err, "zookeeper.ssl.trustStore.location: open")
}

func TestFromServerConfig(t *testing.T) {
	authority := certstest.Authority(t, "CA")
	member := certstest.Member(t, authority, "zk1")
	plain := servertest.Start(t)
	addr := certstest.Proxy(t, plain, certstest.ServerConfig(t, authority, member))
	dir := certstest.Dir(t, member, authority)
	file := filepath.Join(dir, "zoo.cfg")
	_, err := zktls.FromServerConfig(file)
	checkError(t, err, "read configuration")

	_, port, _ := strings.Cut(addr, ":")
	stores := "\nssl.keyStore.location=" + dir + "\nssl.trustStore.location=" + dir
	for _, tt := range []struct{ text, want string }{
		{"clientPort=" + port + stores, "no client port with TLS"},
		{"secureClientPort=" + port, "ssl.keyStore.location is not set"},
		{"client.portUnification=true\nclientPort=" + port + stores, ""},
		{"secureClientPort=" + port + stores, ""},
	} {
		checkError(t, os.WriteFile(file, []byte("dataDir="+dir+"\n"+tt.text), 0o600), "")
		_, err := zktls.FromServerConfig(file)
		checkError(t, err, tt.want)
	}

	t.Setenv("ZOOCFGDIR", dir)
	t.Setenv("ZOOCFG", "")
	forHost, err := zktls.FromServerConfig("")
	checkError(t, err, "")
	checkError(t, lock(t, addr, recipes.Options{TLSForHost: forHost}), "")

	// The certificates of other servers must contain their host.
	config := certstest.ServerConfig(t, authority, certstest.Member(t, authority, "zk2"))
	other := certstest.Proxy(t, plain, config)
	checkError(t, handshake(other, forHost("zk2")), "")
	checkError(t, handshake(other, forHost("zk3")), "expected zk3")
}

func TestAllFormats(t *testing.T) {
	authority := certstest.Authority(t, "CA")
	config := certstest.ServerConfig(t, authority, certstest.Server(t, authority, "127.0.0.1"))
	addr := certstest.Proxy(t, servertest.Start(t), config)
	for format, stores := range tooltest.AllStores(t, certstest.Client(t, authority, "joe"), authority) {
		t.Run(format, func(t *testing.T) {
			t.Setenv("CLIENT_JVMFLAGS", stores.Properties())
			forHost, err := zktls.FromEnv()
			checkError(t, err, "")
			checkError(t, lock(t, addr, recipes.Options{TLSForHost: forHost}), "")
		})
	}
}
