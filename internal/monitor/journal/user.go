package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"zebu/internal/security/audit"
	"zebu/proto"
)

// The scheme digest accepts every name with every password. The server knows only that of super.
const super = "super"

// UserName returns the name of one of all identities of a client, without any secret.
func UserName(id proto.ID, all []proto.ID) string {
	name := audit.UserName(id)
	if id.Scheme == "digest" && name == super && !slices.Contains(all, proto.ID{Scheme: super}) {
		return name + "(unproven)"
	}
	return name
}

// PasswordFact and the name of a user are the name of a fact of the kind [Session].
const PasswordFact = "password:"

// PasswordTags returns facts that tell apart clients with the same name and different passwords. A
// tag has 16 bits, which come from the hash that ACLs contain.
func PasswordTags(ids []proto.ID) (facts map[string]string) {
	for _, id := range ids[:min(len(ids), MaxNames)] {
		name := audit.UserName(id)
		if id.Scheme != "digest" || name == super {
			continue
		}
		if facts == nil {
			facts = map[string]string{}
		}
		sum := sha256.Sum256([]byte(id.ID))
		facts[PasswordFact+cut(name, maxName)] = hex.EncodeToString(sum[:2])
	}
	return facts
}
