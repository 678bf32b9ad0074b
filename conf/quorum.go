package conf

import (
	"time"

	"zebu/proto"
	"zebu/quorum"
)

// Quorum contains the settings of a member of an ensemble.
type Quorum struct {
	// ServerID is the id in dataDir/myid, or -1 if the file does not exist.
	ServerID proto.ServerID
	// Config is the configuration of the ensemble: the server.N, group.G and weight.N lines, and
	// the version in the name of the dynamic file. It has no members if there are no such lines.
	Config quorum.Config
	// LastSeen is the configuration in zoo.cfg.dynamic.next, which is the last proposed one. It is
	// nil if it is not newer than Config. It is read only with reconfigEnabled and a
	// dynamicConfigFile.
	LastSeen *quorum.Config
	// DynamicFile (dynamicConfigFile) is the file with the lines of the ensemble. It is empty if
	// they are in zoo.cfg.
	DynamicFile string
	// joining is the line of this server if it has not been added to Config yet; see joining.go.
	joining *quorum.Member

	CommitLogCount int // commitLogCount: number of transactions kept in memory for learners
	// SnapshotSizeFactor (snapshotSizeFactor) is a fraction of the size of the state, with the etcd
	// key space. A learner receives missing transactions from the log if they are not larger.
	SnapshotSizeFactor     float64
	InitLimit              int  // initLimit, in ticks
	SyncLimit              int  // syncLimit, in ticks
	ConnectToLearnerMaster int  // connectToLearnerMasterLimit, in ticks; 0: InitLimit
	Observer               bool // peerType=observer, or the role in the server line
	ObserverMasterPort     int  // observerMasterPort; 0 means none
	// ObserverMasterCache (observerMaster.sizeLimit) is the size in bytes of the transactions that
	// a follower keeps for its observers.
	ObserverMasterCache int
	ListenOnAllIPs      bool // quorumListenOnAllIPs
	Standalone          bool // standaloneEnabled
	Reconfig            bool // reconfigEnabled
	// OraclePath (oraclePath) is a file. If it starts with 1, one of two servers can continue
	// alone.
	OraclePath   string
	MultiAddress bool // multiAddress.enabled
	// LocalSessions (localSessionsEnabled) creates new sessions only on the server that accepts
	// them (docs/protocol/sessions.md#local-sessions).
	LocalSessions bool
	// LocalSessionsUpgrading (localSessionsUpgradingEnabled) makes a local session global when it
	// creates an ephemeral node.
	LocalSessionsUpgrading bool
	LeaderServes           bool          // leaderServes
	ConnTimeout            time.Duration // cnxTimeout
	HandshakeTimeout       time.Duration // quorumCnxnTimeoutMs; negative: TickTime * SyncLimit
	BindRetries            int           // electionPortBindRetry; 0 means no limit
	MinNotification        time.Duration // fastleader.minNotificationInterval
	MaxNotification        time.Duration // fastleader.maxNotificationInterval
	MaxTimeToWaitForEpoch  time.Duration // leader.maxTimeToWaitForEpoch; negative: initLimit
	MaxConcurrentSnapSyncs int           // leader.maxConcurrentSnapSyncs
	MaxConcurrentDiffSyncs int           // leader.maxConcurrentDiffSyncs
	LeaderConnectDelay     time.Duration // leaderConnectDelayDuringRetryMs
	ObserverReconnectDelay time.Duration // observer.reconnectDelayMs
	ObserverElectionDelay  time.Duration // observer.election.DelayMs
	KeepAlive              bool          // tcpKeepAlive
	LeaderNoDelay          bool          // leader.nodelay
	FollowerNoDelay        bool          // follower.nodelay
	ForceSnapshotSync      bool          // forceSnapshotSync
	// FastFailover (zebu.fastFailover) lets members notice a silent server within a second, and
	// keeps clients connected during an election. Without it, zebu has ZooKeeper's timing.
	FastFailover bool
	// EarlyCommit (zebu.earlyCommit) is "auto", "true" or "false". It lets a follower apply a write
	// that it and the leader have logged, without waiting for COMMIT.
	EarlyCommit string
	// ElectionTimeout (zebu.electionTimeout) is the least silence before such an election. 0
	// means 500 ms, and other values below 300 ms count as 300 ms.
	ElectionTimeout time.Duration
	// LeaderPriority (zebu.leaderPriority) makes a leader with a lower one hand over to this
	// server.
	LeaderPriority      int
	SASL                bool   // quorum.auth.enableSasl
	SASLServerRequired  bool   // quorum.auth.serverRequireSasl
	SASLLearnerRequired bool   // quorum.auth.learnerRequireSasl
	SASLServerSection   string // quorum.auth.server.saslLoginContext
	SASLLearnerSection  string // quorum.auth.learner.saslLoginContext
	// SASLServicePrincipal (quorum.auth.kerberos.servicePrincipal) is the Kerberos service of the
	// other servers. _HOST in it stands for the host in their lines.
	SASLServicePrincipal string
}

// Hosts returns the hosts in the line of a server, without wildcard addresses.
func (q *Quorum) Hosts(id proto.ServerID) (hosts []string) {
	m := q.Config.Member(id)
	if id == q.ServerID {
		m = q.Self()
	}
	if m != nil {
		for _, a := range m.Addrs {
			if !Address(a.Host, a.Quorum).isWildcard() {
				hosts = append(hosts, a.Host)
			}
		}
	}
	return hosts
}
