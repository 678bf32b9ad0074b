package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/cmd/zebu/internal/copytree"
	"zebu/internal/sys/exit"
	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
)

// gateways starts three gateways with one key each: PLAIN without TLS, ONE with TLS, and TWO with
// TLS, its own authority and client certificates. They stop at the end of the test.
//
// The function that it returns replaces variables in a command line. $PLAIN, $ONE and $TWO are the
// addresses. $ONECA, $ONECERT and $ONEKEY are the files for a client of ONE, and likewise for TWO.
func gateways(t *testing.T) func(args string) string {
	t.Helper()
	dir := t.TempDir()
	names := []string{}
	serve := func(name string, o gateway.Options) {
		_, n, addr := gatewaytest.Serve(t, gatewaytest.Options{}, o)
		put := &pb.PutRequest{Key: []byte("/" + name), Value: []byte("v")}
		_, err := gatewaytest.Propose(t.Context(), n, mvcc.NewRecord(put))
		require.NoError(t, err)
		names = append(names, "$"+name, addr)
	}
	for _, name := range []string{"ONE", "TWO"} {
		authority, err := gatewaytest.NewAuthority(dir, name)
		require.NoError(t, err)
		cert, key, err := authority.Issue(name+"-client", "client")
		require.NoError(t, err)
		names = append(names, "$"+name+"CA", authority.File, "$"+name+"CERT", cert, "$"+name+"KEY", key)
		o := &gateway.TLSOptions{}
		o.CertFile, o.KeyFile, err = authority.Issue(name+"-server", "server")
		require.NoError(t, err)
		if name == "TWO" {
			o.TrustedCAFile = authority.File
		}
		serve(name, gateway.Options{TLS: o})
	}
	serve("PLAIN", gateway.Options{})
	return strings.NewReplacer(names...).Replace
}

// TestCopyTLS checks which credentials are accepted, and the messages for all others.
func TestCopyTLS(t *testing.T) {
	with := gateways(t)
	const two = " --dst-cacert $TWOCA --dst-cert $TWOCERT --dst-key $TWOKEY"
	for _, c := range []struct {
		args string
		code int
		out  string // part of the output
	}{
		{"etcds://$ONE/ONE etcds://$TWO/x --src-cacert $ONECA" + two, 0, "1 created"},
		{"etcds://$ONE/ONE etcds://$TWO/x --src-cacert $ONECA --verify" + two, 0, "equal: 0 differences"},
		{"etcds://$TWO/TWO etcd://$PLAIN/x --src-cacert $TWOCA --src-cert $TWOCERT --src-key $TWOKEY", 0, "1 created"},
		{"etcd://$PLAIN/PLAIN etcds://127.0.0.1:1,$ONE/x --dst-cacert $ONECA", 0, "1 created"},
		{"etcds://$ONE/ONE etcd://$PLAIN/x", copytree.ExitUnreachable, "--src-cacert FILE"},
		{"etcds://$ONE/ONE etcd://$PLAIN/x --src-cacert $TWOCA", copytree.ExitUnreachable, "signed by unknown authority (set the CA certificates to trust with --src-cacert FILE"},
		{"etcd://$PLAIN/PLAIN etcds://$TWO/x", copytree.ExitUnreachable, "--dst-cacert FILE"},
		{"etcd://$PLAIN/PLAIN etcds://$TWO/x --dst-cacert $TWOCA", copytree.ExitUnreachable, "--dst-cert FILE"},
		{"etcd://$PLAIN/PLAIN etcds://$TWO/x --dst-cacert $TWOCA --dst-cert $ONECERT --dst-key $ONEKEY", copytree.ExitUnreachable, "--dst-cert FILE"},
		{"etcd://$ONE/ONE etcd://$PLAIN/x", copytree.ExitUnreachable, "write etcds://"},
		{"etcds://$PLAIN/PLAIN etcd://$PLAIN/x", copytree.ExitUnreachable, "write etcd://"},
		{"etcd://$PLAIN/PLAIN etcd://$PLAIN/x --dst-cacert $ONECA", exit.Invalid, "--dst-cacert, --dst-cert and --dst-key need a zks:// or etcds://"},
		{"etcds://$ONE/ONE 127.0.0.1:1 --dst-key $ONEKEY", exit.Invalid, "need a zks:// or etcds://"},
		{"etcds://$ONE/ONE etcd://$PLAIN/x --src-cacert /none/such", exit.Invalid, "no such file"},
		{"etcds://$ONE/ONE etcd://$PLAIN/x --src-cacert $ONEKEY", exit.Invalid, "--src-cacert: there is no trusted certificate"},
		{"etcds://$ONE/ONE etcd://$PLAIN/x --src-cert $ONECERT", exit.Invalid, "--src-cert: there is no private key"},
		{"etcds://$ONE/ONE etcd://$PLAIN/x --src-cert $ONECERT --src-key $TWOKEY", exit.Invalid, "does not belong to"},
	} {
		out, code := run(t, append([]string{"copy", "-q"}, strings.Fields(with(c.args))...)...)
		if code != c.code || !strings.Contains(out, c.out) {
			t.Errorf("copy %s: code %d, want %d\n%s", c.args, code, c.code, out)
		}
	}
}
