package treecopy

import (
	"os"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/security/certs"
)

// TLS names the files for connections with TLS. They correspond to etcdctl's flags --cacert, --cert
// and --key, and can be in PEM, PKCS#12 or JKS format. Their passwords are the properties
// zookeeper.ssl.trustStore.password and zookeeper.ssl.keyStore.password in the environment variable
// CLIENT_JVMFLAGS or JVMFLAGS.
type TLS struct {
	// CACert has the certificates of the authorities that may sign server certificates. If it is
	// empty, the authorities of the system are trusted.
	CACert string
	// Cert has the client's certificate, followed by any intermediate certificates. It may be
	// empty.
	Cert string
	Key  string // private key of Cert. It can be in Cert instead
	// Flags precedes the names of the files in messages, such as "--src-".
	Flags string
}

// load reads the files. The result reads the client's certificate again if it is replaced while a
// long copy runs.
func (t *TLS) load() (*certs.Dialer, error) {
	return client.TLSFiles(*t).Load(conf.ClientProperties(os.Getenv))
}
