package sim

import (
	"slices"

	"zebu/proto"
)

// user is an identity with which clients authenticate.
type user uint8

// The users of an ensemble.
const (
	super     user = iota // has all permissions
	alice                 // scheme digest
	bob                   // scheme digest
	anonymous             // not authenticated, and known only by its address
	numUsers              // their number
)

var identities = [numUsers][]proto.ID{
	super:     {{Scheme: "ip", ID: "10.0.0.1"}, {Scheme: "super"}},
	alice:     {{Scheme: "ip", ID: "10.0.0.1"}, {Scheme: "digest", ID: "alice:kYt1Zb0pJ8s="}},
	bob:       {{Scheme: "ip", ID: "10.0.0.1"}, {Scheme: "digest", ID: "bob:Rm5cQe7tX2w="}},
	anonymous: {{Scheme: "ip", ID: "10.0.0.1"}},
}

// userOf returns the identity of a client. Without Options.ACLs all clients are super. With it the
// first client is still super, because only super may change the configuration.
func (o *Options) userOf(client int) user {
	if !o.ACLs {
		return super
	}
	return user(client) % numUsers
}

// acl is the number of an ACL in aclEntries.
type acl uint8

// The ACLs that clients use.
const (
	openToAll         acl = iota
	aliceOnly             // only alice has permissions
	bobOnly               // only bob has permissions
	readOnly              // everyone may read, alice has all permissions; children inherit it
	noChildren            // everyone may read and write, bob may also create and delete children
	sharedACL             // alice may read and write, bob may read and change the ACL
	clientAddressOnly     // only clients at the clients' address may read
	numACLs               // their number
	unknownACL
)

// creatorACL is the ACL with scheme auth, which means the client's own identities.
const creatorACL = numACLs

const permAllButAdmin = proto.PermRead | proto.PermWrite | proto.PermCreate | proto.PermDelete

var (
	world      = proto.ID{Scheme: "world", ID: "anyone"}
	digestOf   = [numUsers]proto.ID{alice: identities[alice][1], bob: identities[bob][1]}
	openACL    = []proto.ACL{{Perms: proto.PermAll, ID: world}}
	authACL    = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
	aclEntries = [numACLs][]proto.ACL{
		openToAll: openACL,
		aliceOnly: {{Perms: proto.PermAll, ID: digestOf[alice]}},
		bobOnly:   {{Perms: proto.PermAll, ID: digestOf[bob]}},
		readOnly: {
			{Perms: proto.PermRead, ID: world},
			{Perms: proto.PermAll, ID: digestOf[alice]},
			proto.InheritMarker,
		},
		noChildren: {
			{Perms: proto.PermRead | proto.PermWrite | proto.PermAdmin, ID: world},
			{Perms: permAllButAdmin, ID: digestOf[bob]},
		},
		sharedACL: {
			{Perms: proto.PermRead | proto.PermWrite, ID: digestOf[alice]},
			{Perms: proto.PermRead | proto.PermAdmin, ID: digestOf[bob]},
		},
		clientAddressOnly: {{Perms: proto.PermRead, ID: proto.ID{Scheme: "ip", ID: "10.0.0.0/24"}}},
	}
)

// entries returns the ACL as it is sent in a request.
func (a acl) entries() []proto.ACL {
	if a == creatorACL {
		return authACL
	}
	return aclEntries[a]
}

// resolve returns the ACL that a node gets from a request of u, or the error that u must get.
func (a acl) resolve(u user) (acl, proto.ErrCode) {
	switch {
	case a != creatorACL:
		return a, proto.OK
	case u == alice:
		return aliceOnly, proto.OK
	case u == bob:
		return bobOnly, proto.OK
	}
	return a, proto.ErrInvalidACL
}

// below returns the ACL of a new node that asks for a, if its parent has the given one.
func (a acl) below(parent acl) acl {
	if a == openToAll && slices.Contains(aclEntries[parent], proto.InheritMarker) {
		return parent
	}
	return a
}

// aclOf returns the number of a node's ACL.
func aclOf(entries []proto.ACL) acl {
	for a := range aclEntries {
		if slices.Equal(entries, aclEntries[a]) {
			return acl(a)
		}
	}
	return unknownACL
}

// permits reports whether u has one of the permissions in perm. It shares no code with the servers,
// because it checks them.
func (a acl) permits(u user, perm int32) bool {
	if u == super {
		return true
	}
	for _, e := range aclEntries[a] {
		if e.Perms&perm == 0 || e == proto.InheritMarker {
			continue
		}
		if e.ID == world || e.ID.Scheme == "ip" || (e.ID == digestOf[u] && u != anonymous) {
			return true
		}
	}
	return false
}

// masked returns the ACL as getACL shows it to clients that may not change it.
func masked(entries []proto.ACL) []proto.ACL {
	shown := slices.Clone(entries)
	for i := range shown {
		switch shown[i].ID {
		case digestOf[alice]:
			shown[i].ID.ID = "alice:x"
		case digestOf[bob]:
			shown[i].ID.ID = "bob:x"
		}
	}
	return shown
}
