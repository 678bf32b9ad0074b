// Package mutant defines bugs that can be added to the code, to check that tests find
// them (see sim/README.md). The code calls [On] where a bug would be. Without the build tag
// "mutants", On returns a constant, and the compiler removes the call.
package mutant

// Bug identifies a bug.
type Bug uint8

// The bugs. None means that no bug is active.
const (
	None Bug = iota

	// Acknowledgements and commits.
	AckBeforeSync          // a follower acknowledges a proposal before it is on disk
	AckBeforeHistory       // a follower acknowledges an unsynced history (ZOOKEEPER-3911, 4646)
	CommitWithMinority     // a leader commits a transaction that only one server has logged
	CommitBeforeLog        // a leader counts itself before it has logged a transaction
	LeaderSyncNotCounted   // no commit if the leader's disk completes the quorum (ZOOKEEPER-4537)
	EarlyAckCounts         // ACKs before NEWLEADER are sent and counted (ZOOKEEPER-4685)
	EstablishWithoutQuorum // a leader's history is committed before a quorum has it
	OneQuorumDecides       // only the old configuration decides during a reconfiguration
	LeadsWithoutQuorum     // a leader that has lost contact with the quorum continues to lead
	SyncTooEarly           // a sync is answered before earlier proposals are committed
	OneFollowerIsQuorum    // one follower is enough to confirm that a leader still leads
	SyncWithoutQuorum      // a sync does not check whether this server still leads
	SyncOfClosedLink       // a sync of a closed link is answered over the next one (ZOOKEEPER-2355)
	OracleGrantKept        // the oracle's permission remains valid after a follower has joined
	ZxidOverflowIgnored    // zxids continue after the last one of their epoch (ZOOKEEPER-1277)
	InformOutOfOrder       // an observer applies two transactions in the wrong order
	CommitBeforeUpToDate   // a commit just before UPTODATE finds no proposal (ZOOKEEPER-4394)

	// Epochs and elections.
	AcceptedEpochNotWritten    // acceptedEpoch is not written
	CurrentEpochNotWritten     // currentEpoch is not written
	EpochNotSynced             // the epoch files are renamed before they are synced
	EpochRenameNotSynced       // the renaming of the epoch files is not synced (ZOOKEEPER-2307)
	EpochBeforeHistory         // currentEpoch is written before the history (ZOOKEEPER-4643)
	ZxidReused                 // a leader continues in the previous epoch and reuses its zxids
	LeaderEpochReused          // a leader may propose an epoch that it has accepted before
	OldEpochAccepted           // a follower accepts an older epoch, and its leader stays
	PromiseCountsTwice         // an accepted epoch counts again if the leader asks again
	PromisesNeedNoQuorum       // a leader needs no quorum that has accepted its epoch
	AheadFollowerElects        // a follower with a newer history helps to elect a leader
	LaterEpochIgnored          // a member that has accepted a later epoch cannot join
	VoteIgnoresZxid            // votes are not compared by zxid
	VoteIgnoresEpoch           // votes are not compared by epoch
	ElectedByMinority          // an election needs no quorum
	LaterRoundIgnored          // a server does not change to a later round
	LostDiskVotes              // a server that has lost its disk votes (ZOOKEEPER-2325, 3056)
	CorruptionIgnoredAtRestart // a server forgets at a restart that its history is damaged
	VoteWithoutLogTail         // a server votes without the end of its own log (ZOOKEEPER-2845)
	OlderConfigActivated       // an older configuration becomes active again

	// Groups and weights.
	GroupsIgnored     // the majority decides, regardless of groups and weights
	EmptyGroupsWin    // a group whose weights are all 0 counts as one that agrees
	ZeroWeightElected // a server of weight 0 can become the leader

	// Synchronisation.
	TruncIgnored            // a follower ignores TRUNC
	TruncNotDone            // a follower does not truncate the history on its disk
	TruncErrorIgnored       // a follower ignores an error of the truncation (ZOOKEEPER-3701)
	SnapshotAfterTruncation // a snapshot with truncated transactions remains (ZOOKEEPER-4837)
	CommitLogNotTruncated   // the commit log in memory keeps the truncated transactions
	MemoryAheadOfLog        // a received history is applied before it is on disk (ZOOKEEPER-5094)
	CommittedLeftOut        // a synchronisation omits a committed transaction (ZOOKEEPER-4925)
	OutstandingLeftOut      // a synchronisation omits the proposals that are not committed yet
	NewLeaderFirst          // NEWLEADER is sent before the history (ZOOKEEPER-3104)
	OldHistoryKept          // history replaced by a snapshot is not renamed (ZOOKEEPER-3642)
	SnapshotNotInstalled    // a snapshot from the leader is not written to disk (ZOOKEEPER-2872)
	RoleEndsBeforeWrites    // a role ends before its writes have finished (ZOOKEEPER-4712)

	// The disk.
	LogNotSynced            // the log is not synced
	LogDirNotSynced         // the directory is not synced after a new log was created
	SyncErrorIgnored        // the log continues after a failed sync (ZOOKEEPER-2247)
	SnapshotNotSynced       // a snapshot is renamed before it is synced
	SnapshotDirNotSynced    // the renaming of a snapshot is not synced
	SnapshotWithoutSessions // a snapshot has no sessions (ZOOKEEPER-3144)
	PurgeRemovesNeededLog   // a log is removed that a snapshot needs (ZOOKEEPER-3231)
	CorruptLogCut           // a damaged log is treated as one that a crash has interrupted
	CorruptSnapshotLoaded   // a damaged snapshot is loaded
	ReadErrorEndsLog        // a read error is treated as the end of the log

	// Recovery.
	SnapshotBeforeKeys     // a snapshot is durable before the etcd keys up to its zxid
	KeysNotSynced          // the etcd keys are not synced
	OldHistoryEndsFirst    // the old history is removed before the leader's snapshot is written
	KeysBeforeInstall      // the leader's keys are in use before its snapshot is written
	ReceivedKeysNotSynced  // the leader's snapshot is written before its keys are synced
	ReceivedKeysNotNamed   // a restart does not find the keys of the leader's snapshot
	ReceivedKeysNotUsed    // CURRENT does not name the leader's keys
	SnapshotWithoutTail    // a leader does not send the etcd transactions after its image
	UncommittedKeysApplied // a member's start applies etcd transactions that may be truncated
	OldKeysNotReplayed     // an old copy of the keys is not brought up to the snapshot
	GapInKeysIgnored       // an old copy of the keys is used although the logs are purged
	KeysSurviveTruncation  // the log is truncated, but the keys keep later transactions
	KeysAheadOfLeader      // a member serves keys that the leader's history does not contain

	// Sessions and requests.
	ServesDuringRecovery     // clients are served before UPTODATE
	StaleServerServes        // a client is served that has seen a later zxid than the server
	ClientsKeptAfterRole     // clients stay connected when the role of the server ends
	ReadBeforeWrite          // a read does not wait for earlier writes of its session
	MovedSessionWrites       // a session can write over a connection that it has left
	MovedMultiAccepted       // a multi of a moved session has the error only in its results
	ClosingSessionWrites     // a session can write after it was closed (ZOOKEEPER-1208)
	UnknownSessionResumes    // an unknown session is resumed
	PasswordIgnored          // a session is resumed with any password
	PasswordIgnoredOnMove    // the same, if the session is not connected to this server
	OldLeaderExpiresSessions // a leader reports expired sessions although it may no longer lead
	SessionsNeverExpire      // sessions never expire
	TouchesIgnored           // active sessions expire if their clients are connected to followers
	ReplayKeepsEphemerals    // a closeSession that is replayed from the log leaves ephemeral nodes
	EphemeralsLeft           // every closeSession leaves ephemeral nodes
	LocalMakesEphemeral      // another server's local session creates ephemerals (ZOOKEEPER-3471)
	MultiKeepsHalf           // a failed multi leaves its planned changes
	RollbackTakesOthers      // a failed multi also reverts earlier planned changes of its nodes
	AnswerOfAnother          // a reply is sent to another session with the same cxid
	ReadOnlyForAll           // a read-only server accepts clients that do not allow that
	ReadOnlyWrites           // a read-only server accepts writes
	MasterMixesSyncs         // an observer master does not know which server a sync answer is for
	MasterTruncatesObserver  // an observer master truncates the newer history of an observer
	ContainerRemovedInUse    // a container is removed although it has children
	TTLNodeRemovedEarly      // a TTL node is removed before its TTL has passed
	ReadyReadsIgnored        // reads that need not wait are not answered (ZOOKEEPER-4537)

	// Access control.
	ACLOfTheTree            // requests are checked against the old ACL, not against the planned one
	MultiIgnoresACL         // a multi ignores ACLs
	LearnersClientsAreSuper // forwarded requests are not checked against the client's identities
	SnapshotLosesACLs       // nodes from a snapshot are accessible to everyone
	EventsIgnoreACL         // clients get events of nodes that they may not read (CVE-2024-23944)

	// Watches.
	WatchSetAfterRead       // a watch is set after its read has released the state lock
	WatchLostOnMove         // a watch is not set again on another server
	MoveMissesChange        // changes during the move trigger no event (ZOOKEEPER-1412)
	EventAfterReply         // an event is sent after the data that it announces
	WatchTriggersTwice      // a watch triggers more than once
	WatchesKeptAfterClose   // the watches of a closed connection remain (ZOOKEEPER-1382)
	WatchModesExclude       // a persistent watch replaces another one (ZOOKEEPER-4466)
	RecursiveSeesParent     // a recursive watch gets events for changed children (ZOOKEEPER-4475)
	PersistentWatchNotReset // a persistent watch is not set again on another server

	// Count is the number of bugs, including None.
	Count
)
