package conf

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/security/certs"
)

func TestTLSKeys(t *testing.T) {
	c := mustLoad(t, base+`
ssl.keyStore.location=/k.p12
ssl.keyStore.password=one
ssl.keyStore.type=pkcs12
ssl.trustStore.location=/t.pem
ssl.trustStore.passwordPath=/secret
ssl.protocol=TLSv1.2
ssl.clientAuth=WANT
ssl.quorum.keyStore.location=/q.jks
ssl.quorum.enabledProtocols=TLSv1.2,TLSv1.3
ssl.quorum.ciphersuites=A,B
ssl.quorum.hostnameVerification=false
ssl.quorum.handshakeDetectionTimeoutMillis=200
fips-mode=false
metricsProvider.ssl.need.client.auth=false
`, Options{Define: []string{"zookeeper.ssl.crl=true", "zookeeper.ssl.quorum.keyStore.location=/other"}})
	client := TLS{
		KeyStore:             certs.Store{Location: "/k.p12", Password: "one", Type: "PKCS12"},
		TrustStore:           certs.Store{Location: "/t.pem", PasswordPath: "/secret"},
		Protocols:            []string{"TLSv1.2"},
		ClientAuth:           certs.Want,
		HostnameVerification: true,
		CRL:                  true,
		DetectionTimeout:     5 * time.Second,
		protocol:             "TLSv1.2",
	}
	members := TLS{
		KeyStore:                   certs.Store{Location: "/q.jks"},
		Protocols:                  []string{"TLSv1.2", "TLSv1.3"},
		CipherSuites:               []string{"A", "B"},
		ClientHostnameVerification: true,
		DetectionTimeout:           200 * time.Millisecond,
	}
	assert.Equal(t, client, c.SSL, "client port")
	assert.Equal(t, members, c.QuorumSSL, "links between servers")
	assert.Equal(t, certs.Want, c.Metrics.SSL.ClientAuth)
	_, err := loadText(t, base+"ssl.clientAuth=maybe\n", Options{})
	assert.Error(t, err, "ssl.clientAuth=maybe was accepted")
}

func TestJavaRevocationProperty(t *testing.T) {
	o := envDir(t, map[string]string{"zoo.cfg": "dataDir=/data\nclientPort=2181\nssl.quorum.crl=false"}, nil)
	o.Define = []string{revocationProperty + "=true"}
	c := loadValid(t, o)
	assert.True(t, c.SSL.CRL)
	assert.False(t, c.QuorumSSL.CRL)
}
