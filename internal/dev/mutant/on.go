//go:build mutants

package mutant

import (
	"os"
	"slices"
)

// Active is the active bug. It may be changed only while no other goroutine runs. Its initial value
// comes from the environment variable ZEBU_MUTANT.
var Active = named(os.Getenv("ZEBU_MUTANT"))

func named(name string) Bug {
	if name == "" {
		return None
	}
	at := slices.Index(names[:], name)
	if at < 0 {
		panic("ZEBU_MUTANT: unknown bug " + name)
	}
	return Bug(at)
}

// InServers contains the bugs in parts of a server that the simulation does not run, and for each
// the test of package server that finds it.
var InServers = map[Bug]string{
	WatchSetAfterRead: "TestWatchesMissNoChange",
}

// On reports whether one of the bugs is active.
func On(bugs ...Bug) bool {
	for _, b := range bugs {
		if b == Active {
			return true
		}
	}
	return false
}

// String returns the name of the bug.
func (b Bug) String() string { return names[b] }

var names = [Count]string{
	None:                       "None",
	AckBeforeSync:              "AckBeforeSync",
	AckBeforeHistory:           "AckBeforeHistory",
	CommitWithMinority:         "CommitWithMinority",
	CommitBeforeLog:            "CommitBeforeLog",
	LeaderSyncNotCounted:       "LeaderSyncNotCounted",
	EarlyAckCounts:             "EarlyAckCounts",
	EstablishWithoutQuorum:     "EstablishWithoutQuorum",
	OneQuorumDecides:           "OneQuorumDecides",
	LeadsWithoutQuorum:         "LeadsWithoutQuorum",
	SyncTooEarly:               "SyncTooEarly",
	OneFollowerIsQuorum:        "OneFollowerIsQuorum",
	SyncWithoutQuorum:          "SyncWithoutQuorum",
	SyncOfClosedLink:           "SyncOfClosedLink",
	OracleGrantKept:            "OracleGrantKept",
	ZxidOverflowIgnored:        "ZxidOverflowIgnored",
	InformOutOfOrder:           "InformOutOfOrder",
	CommitBeforeUpToDate:       "CommitBeforeUpToDate",
	AcceptedEpochNotWritten:    "AcceptedEpochNotWritten",
	CurrentEpochNotWritten:     "CurrentEpochNotWritten",
	EpochNotSynced:             "EpochNotSynced",
	EpochRenameNotSynced:       "EpochRenameNotSynced",
	EpochBeforeHistory:         "EpochBeforeHistory",
	ZxidReused:                 "ZxidReused",
	LeaderEpochReused:          "LeaderEpochReused",
	OldEpochAccepted:           "OldEpochAccepted",
	PromiseCountsTwice:         "PromiseCountsTwice",
	PromisesNeedNoQuorum:       "PromisesNeedNoQuorum",
	AheadFollowerElects:        "AheadFollowerElects",
	LaterEpochIgnored:          "LaterEpochIgnored",
	VoteIgnoresZxid:            "VoteIgnoresZxid",
	VoteIgnoresEpoch:           "VoteIgnoresEpoch",
	ElectedByMinority:          "ElectedByMinority",
	LaterRoundIgnored:          "LaterRoundIgnored",
	LostDiskVotes:              "LostDiskVotes",
	CorruptionIgnoredAtRestart: "CorruptionIgnoredAtRestart",
	VoteWithoutLogTail:         "VoteWithoutLogTail",
	OlderConfigActivated:       "OlderConfigActivated",
	GroupsIgnored:              "GroupsIgnored",
	EmptyGroupsWin:             "EmptyGroupsWin",
	ZeroWeightElected:          "ZeroWeightElected",
	TruncIgnored:               "TruncIgnored",
	TruncNotDone:               "TruncNotDone",
	TruncErrorIgnored:          "TruncErrorIgnored",
	SnapshotAfterTruncation:    "SnapshotAfterTruncation",
	CommitLogNotTruncated:      "CommitLogNotTruncated",
	MemoryAheadOfLog:           "MemoryAheadOfLog",
	CommittedLeftOut:           "CommittedLeftOut",
	OutstandingLeftOut:         "OutstandingLeftOut",
	NewLeaderFirst:             "NewLeaderFirst",
	OldHistoryKept:             "OldHistoryKept",
	SnapshotNotInstalled:       "SnapshotNotInstalled",
	RoleEndsBeforeWrites:       "RoleEndsBeforeWrites",
	LogNotSynced:               "LogNotSynced",
	LogDirNotSynced:            "LogDirNotSynced",
	SyncErrorIgnored:           "SyncErrorIgnored",
	SnapshotNotSynced:          "SnapshotNotSynced",
	SnapshotDirNotSynced:       "SnapshotDirNotSynced",
	SnapshotWithoutSessions:    "SnapshotWithoutSessions",
	PurgeRemovesNeededLog:      "PurgeRemovesNeededLog",
	CorruptLogCut:              "CorruptLogCut",
	CorruptSnapshotLoaded:      "CorruptSnapshotLoaded",
	ReadErrorEndsLog:           "ReadErrorEndsLog",
	SnapshotBeforeKeys:         "SnapshotBeforeKeys",
	KeysNotSynced:              "KeysNotSynced",
	OldHistoryEndsFirst:        "OldHistoryEndsFirst",
	KeysBeforeInstall:          "KeysBeforeInstall",
	ReceivedKeysNotSynced:      "ReceivedKeysNotSynced",
	ReceivedKeysNotNamed:       "ReceivedKeysNotNamed",
	ReceivedKeysNotUsed:        "ReceivedKeysNotUsed",
	SnapshotWithoutTail:        "SnapshotWithoutTail",
	UncommittedKeysApplied:     "UncommittedKeysApplied",
	OldKeysNotReplayed:         "OldKeysNotReplayed",
	GapInKeysIgnored:           "GapInKeysIgnored",
	KeysSurviveTruncation:      "KeysSurviveTruncation",
	KeysAheadOfLeader:          "KeysAheadOfLeader",
	ServesDuringRecovery:       "ServesDuringRecovery",
	StaleServerServes:          "StaleServerServes",
	ClientsKeptAfterRole:       "ClientsKeptAfterRole",
	ReadBeforeWrite:            "ReadBeforeWrite",
	MovedSessionWrites:         "MovedSessionWrites",
	MovedMultiAccepted:         "MovedMultiAccepted",
	ClosingSessionWrites:       "ClosingSessionWrites",
	UnknownSessionResumes:      "UnknownSessionResumes",
	PasswordIgnored:            "PasswordIgnored",
	PasswordIgnoredOnMove:      "PasswordIgnoredOnMove",
	OldLeaderExpiresSessions:   "OldLeaderExpiresSessions",
	SessionsNeverExpire:        "SessionsNeverExpire",
	TouchesIgnored:             "TouchesIgnored",
	ReplayKeepsEphemerals:      "ReplayKeepsEphemerals",
	EphemeralsLeft:             "EphemeralsLeft",
	LocalMakesEphemeral:        "LocalMakesEphemeral",
	MultiKeepsHalf:             "MultiKeepsHalf",
	RollbackTakesOthers:        "RollbackTakesOthers",
	AnswerOfAnother:            "AnswerOfAnother",
	ReadOnlyForAll:             "ReadOnlyForAll",
	ReadOnlyWrites:             "ReadOnlyWrites",
	MasterMixesSyncs:           "MasterMixesSyncs",
	MasterTruncatesObserver:    "MasterTruncatesObserver",
	ContainerRemovedInUse:      "ContainerRemovedInUse",
	TTLNodeRemovedEarly:        "TTLNodeRemovedEarly",
	ReadyReadsIgnored:          "ReadyReadsIgnored",
	ACLOfTheTree:               "ACLOfTheTree",
	MultiIgnoresACL:            "MultiIgnoresACL",
	LearnersClientsAreSuper:    "LearnersClientsAreSuper",
	SnapshotLosesACLs:          "SnapshotLosesACLs",
	EventsIgnoreACL:            "EventsIgnoreACL",
	WatchSetAfterRead:          "WatchSetAfterRead",
	WatchLostOnMove:            "WatchLostOnMove",
	MoveMissesChange:           "MoveMissesChange",
	EventAfterReply:            "EventAfterReply",
	WatchTriggersTwice:         "WatchTriggersTwice",
	WatchesKeptAfterClose:      "WatchesKeptAfterClose",
	WatchModesExclude:          "WatchModesExclude",
	RecursiveSeesParent:        "RecursiveSeesParent",
	PersistentWatchNotReset:    "PersistentWatchNotReset",
}
