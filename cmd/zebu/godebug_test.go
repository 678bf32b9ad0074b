package main

import (
	"bytes"
	"crypto/x509"
	"math/big"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/certstest"
)

func TestNegativeSerialNumber(t *testing.T) {
	pair := certstest.Changed(t, certstest.Authority(t, "root"), func(c *x509.Certificate) {
		c.SerialNumber = big.NewInt(0x7f01)
	})
	der := bytes.Replace(pair.Cert.Raw, []byte{2, 2, 0x7f, 1}, []byte{2, 2, 0x8f, 1}, 1)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err, "the serial number is not negative")
	assert.Less(t, cert.SerialNumber.Sign(), 0, "the serial number is not negative")
}
