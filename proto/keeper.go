package proto

// The operations that ClickHouse Keeper has added to ZooKeeper's (docs/protocol/keeper.md).
const (
	OpFilteredList      OpCode = 500
	OpCheckNotExists    OpCode = 501
	OpCreateIfNotExists OpCode = 502
	OpRemoveRecursive   OpCode = 503
	OpCheckStat         OpCode = 504
	OpTryRemove         OpCode = 505
	OpListWithData      OpCode = 506
	OpListRecursive     OpCode = 507
)

var keeperOps = [...]struct {
	name  string
	plain OpCode
}{
	{"filteredList", OpGetChildren2},
	{"checkNotExists", OpCheck},
	{"createIfNotExists", OpCreate},
	{"removeRecursive", OpDelete},
	{"checkStat", OpCheck},
	{"tryRemove", OpDelete},
	{"listWithData", OpGetChildren2},
	{"listRecursive", OpGetChildren2},
}

// IsKeeper reports whether o is one of Keeper's operations.
func (o OpCode) IsKeeper() bool { return o >= OpFilteredList && o <= OpListRecursive }

// IsKeeperWrite reports whether o is one of Keeper's operations that can change the tree.
func (o OpCode) IsKeeperWrite() bool {
	return o == OpCreateIfNotExists || o == OpRemoveRecursive || o == OpTryRemove
}

// Plain returns the operation of ZooKeeper that one of Keeper's is a variant of. It returns all
// other operations unchanged. The variants of create, delete and check begin with the same record
// as these do.
func (o OpCode) Plain() OpCode {
	if o.IsKeeper() {
		return keeperOps[o-OpFilteredList].plain
	}
	return o
}

// SkipKeeperFields skips what a request in a multi has after the record of its plain operation.
func (o OpCode) SkipKeeperFields(d *Decoder) {
	if o == OpCheckStat {
		var st Stat
		st.Decode(d)
	}
}

// The paths at which a server describes itself to Keeper's clients.
const (
	KeeperPath      = "/keeper"
	KeeperFlagsPath = "/keeper/feature_flags"
)

// KeeperFlags is a set of Keeper's feature flags. In big-endian order, it is the data of
// [KeeperFlagsPath].
type KeeperFlags uint16

// Keeper's feature flags, from number 0 to number 14.
const (
	FlagFilteredList KeeperFlags = 0x8000 >> iota
	FlagMultiRead
	FlagCheckNotExists
	FlagCreateIfNotExists
	FlagRemoveRecursive
	FlagMultiWatches
	FlagCheckStat
	FlagPersistentWatches
	FlagCreateWithStats
	FlagTryRemove
	FlagListWithData
	FlagListRecursive
	FlagCreateTTL
	FlagCreateContainer
	FlagMaxRequestSize

	// AllKeeperFlags contains all of them.
	AllKeeperFlags KeeperFlags = 0xfffe
	// KeeperWriteFlags are the flags whose operations the leader must know.
	KeeperWriteFlags = FlagCheckNotExists | FlagCreateIfNotExists | FlagRemoveRecursive |
		FlagCheckStat | FlagTryRemove
)

// DecodeKeeperFlags decodes the data of [KeeperFlagsPath]. Missing bytes count as 0.
func DecodeKeeperFlags(data []byte) KeeperFlags {
	var b [2]byte
	copy(b[:], data)
	return KeeperFlags(b[0])<<8 | KeeperFlags(b[1])
}
