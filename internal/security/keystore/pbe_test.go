package keystore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"zebu/test/harness/certstest"
)

// TestIterationsOfAFile reads a store with three derivations: checksum, certificates and key.
func TestIterationsOfAFile(t *testing.T) {
	pair := certstest.Authority(t, "root")
	for _, encoder := range []*pkcs12.Encoder{pkcs12.Modern2023, pkcs12.Modern2026, pkcs12.LegacyDES} {
		data, err := encoder.WithIterations(100).Encode(pair.Key, pair.Cert, nil, "secret")
		require.NoError(t, err)
		for left, want := range map[int]string{300: "<nil>", 199: "too many iterations"} {
			store, err := decodePKCS12(data, &Password{Text: "secret", iterations: maxIterations - left})
			if err == nil {
				err = store.Keys[0].Err
			}
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%d iterations left: %v, want %s", left, err, want)
			}
		}
	}
}
