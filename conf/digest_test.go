package conf

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// TestDigestAlgorithms compares the digests of "u:p" with those of Python's hashlib.
func TestDigestAlgorithms(t *testing.T) {
	for name, want := range map[string]string{
		"SHA1":        "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=",
		"MD5":         "u:wj9ntl1lUHd6RGlGHs+1Hg==",
		"SHA-224":     "u:buY2RDLG1qb161QWn3zO7zdHv1Jw5JzOzvoq8w==",
		"SHA-256":     "u:/Y8xRBngpX5duYn15uUqIRaIaCviy5TEwSk419hCwuA=",
		"SHA-384":     "u:joW9fAMExHHjPTquSoLHR7yNt+hmUQSWOdXLQ1YgEw4t89oJD5tqLNcOJbpOm3hr",
		"SHA-512":     "u:JuOwXdmk4f1omXNJj7k4ILDOHOlc+8PMyEaxl9nrWl6OmV83jKYivSqJWsp5PsMTda6BtnipueoU1r5DtBd7CA==",
		"SHA-512/224": "u:uQhd9bjKXP6GHJndVVZ2qIjzcJFAYrjzPmzxOg==",
		"SHA-512/256": "u:GahcuEqKVDomB4u/ebwuUp9/SoZ9jjQVdblytNb5wPo=",
		"SHA3-224":    "u:VetFxgqKhf3M+E8Pj5X4NLMXFF7lPCr+KjMt9g==",
		"SHA3-256":    "u:3+U94Pf1dSrKR/q5qu/huTFf1Fha6TtpdtpSdhWvIS0=",
		"SHA3-384":    "u:d4zgobLcJSLRER2rxMYl64bQqLziPCVxzKEWJoX+pEfq/zm0wPI8ZyXDgZrO/jZl",
		"SHA3-512":    "u:CxK7PYZe5JmbxbczQTl9zOaNZXrjA0kC+0x9tzWMsGKrpYRMUAdSUKhye+ylfkRhhXm3ReL68pT1mUct81OUyQ==",
	} {
		got := (&Auth{DigestAlg: name}).DigestID("u:p")
		assert.Equal(t, want, got, name)
	}
}

func TestSuperDigestProblem(t *testing.T) {
	const sha1 = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	for _, c := range []struct{ algorithm, value, want string }{
		{"SHA1", "", `^$`},
		{"SHA1", sha1, `^$`},
		{"SHA1", "super:secret", `^is not a hash.* dgst -sha1 `},
		{"SHA1", "super:", `^is not a hash`},
		{"SHA1", sha1[:len(sha1)-1], `^is not a hash`},
		{"SHA1", sha1 + "!", `^is not a hash`},
		{"SHA1", "root" + sha1[5:], `^does not start with "super:".* dgst -sha1 `},
		{"SHA-512/224", sha1, `^is not a hash.* dgst -sha512-224 `},
		{"SHA3-256", sha1, ` dgst -sha3-256 `},
		{"SHA-256", (&Auth{DigestAlg: "SHA-256"}).DigestID("super:x"), `^$`},
	} {
		problem := (&Auth{DigestAlg: c.algorithm, SuperDigest: c.value}).SuperDigestProblem()
		assert.Regexp(t, c.want, problem, c)
		assert.NotContains(t, problem, "secret")
	}
}
