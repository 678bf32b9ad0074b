package znode

// Options configures a [Tree]. All servers of an ensemble must use the same options.
type Options struct {
	// ExtendedTypes is zookeeper.extendedTypesEnabled: an ephemeral owner can encode a TTL
	// (docs/protocol/client.md#node-types).
	ExtendedTypes bool
	// Emulate353TTL is zookeeper.emulate353TTLNodes: with ExtendedTypes, every negative owner is a
	// TTL.
	Emulate353TTL bool
	// NoDigest turns the tree's digest off: zookeeper.digest.enabled=false.
	NoDigest bool
	// SkipACL is zookeeper.skipACL=yes: every permission check passes.
	SkipACL bool
	// SkipExistsACL is zebu.exists.skipACL: an exists request needs no permission.
	SkipExistsACL bool
	// Reconfig is reconfigEnabled. Without it, every reconfig request fails with RECONFIGDISABLED,
	// even if it has other errors.
	Reconfig bool
	// EnforceQuota is zookeeper.enforceQuota: requests that exceed a hard limit fail
	// (docs/protocol/client.md#quotas).
	EnforceQuota bool
	// EmptyCloseSession omits the paths from closeSession transactions:
	// zookeeper.closeSessionTxn.enabled=false.
	EmptyCloseSession bool
	// SASL and X509 accept ACLs of these schemes. They are set if the authentication provider is
	// configured.
	SASL, X509 bool
	// NoDigestACL rejects ACLs of scheme digest. It is set if the digest provider is disabled,
	// because then no connection can authenticate as such an identity.
	NoDigestACL bool
	// LetAnySASLUser is zookeeper.letAnySaslUserDoX: an ACL of scheme sasl with this id matches
	// every SASL identity.
	LetAnySASLUser string
	// X509SuperUser is zookeeper.X509AuthenticationProvider.superUser: this x509 identity matches
	// every x509 ACL.
	X509SuperUser string
	// Keeper is zebu.keeper: ClickHouse Keeper's writes are planned, and /keeper is reserved.
	Keeper bool
	// MaxBuffer is jute.maxbuffer. It limits the transactions of Keeper's writes, and those with
	// inherited ACLs.
	MaxBuffer int
	// MaxEphemerals limits the ephemeral nodes of a session; 0 means no limit. With WarnEphemerals,
	// requests that exceed it are only reported. Only the planner uses these, so they may differ
	// between servers.
	MaxEphemerals  int
	WarnEphemerals bool
}
