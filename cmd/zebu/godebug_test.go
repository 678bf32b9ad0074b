package main

import (
	"bytes"
	"crypto/x509"
	"math/big"
	"testing"

	"zebu/internal/security/certs/certstest"
)

func TestNegativeSerialNumber(t *testing.T) {
	pair := certstest.Changed(t, certstest.Authority(t, "root"), func(c *x509.Certificate) {
		c.SerialNumber = big.NewInt(0x7f01)
	})
	der := bytes.Replace(pair.Cert.Raw, []byte{2, 2, 0x7f, 1}, []byte{2, 2, 0x8f, 1}, 1)
	if cert, err := x509.ParseCertificate(der); err != nil || cert.SerialNumber.Sign() >= 0 {
		t.Errorf("the serial number is not negative: %v", err)
	}
}
