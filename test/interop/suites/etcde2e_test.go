package suites

// These patterns divide tests/e2e of etcd 3.6.16.
// test/interop/README.md#etcd-and-kubernetes-test-suites has the reasons of e2eLeftOut too.

// e2eSuite has the tests that run, unless they are left out.
var e2eSuite = []string{
	"TestEtcd(MultiPeer|TLSVersion)", "TestRemoveNonExistingMember", "TestServerJsonLogging",
	"TestCtlV3.*", "TestCurl.*", "TestMemberReplace.*", "TestV3LearnerMetric.*",
	"TestRuntimeReconfig.*", "TestInPlaceRecovery", "TestAuth_CVE_2021_28235", "TestReproduce20340",
	"TestEtcdHealthyWithTinySnapshotCatchupEntries", "TestVerifyHashKVAfterCompact", "TestHTTP.*Handler",
	"TestNoErrorLogsDuringNormalOperations", "TestDeleteEventDrop_Issue18089",
	"TestStartWatcherFromCompactedRevision", "TestWatchWithLowPermissionUser", "TestAuthority",
	"TestAuthCluster", "TestIssue6361", "TestForceNewCluster.*",
}

const (
	etcdFiles      = "it reads or changes etcd's files"
	etcdFailpoints = "it needs failpoints in etcd's code"
	etcdFeature    = "it tests a feature or a flag that zebu does not have"
	peerScheme     = "peer URLs must be all http or all https"
)

var e2eLeftOut = map[string]string{
	"TestDowngrade.*|.*MixVersions.*|Test(Release|Cluster)Upgrade.*": "it needs another version of etcd",

	"TestEtcdCorruptHash|.*Corruption.*|TestCtlV3DefragOffline|TestEtctlutlMigrate": etcdFiles,
	"TestRestoreCompactionRevBump|TestBreakConsistentIndexNewerThanSnapshot":        etcdFiles,
	"TestForceNewCluster_MemberCount":                                               etcdFiles,
	"TestHTTPLivezReadyzHandler/corrupt":                                            etcdFiles,

	"TestDefragNoSpace|TestFailoverOnDefrag|TestIssue20271|TestLeaseRevoke.*|TestSnapDB.*": etcdFailpoints,
	"TestRecoverSnapshotBackend|TestReproduce17780|TestResumeCompactionOnTombstone":        etcdFailpoints,

	".*Discovery.*|TestGrpc[pP]roxy.*|TestGateway|TestV2Deprecation.*":          etcdFeature,
	"Test(BootstrapDefrag|SnapshotCatchupEntries)Flag|.*WarningApplyDuration.*": etcdFeature,
	"TestEtcd(DeprecatedFlags|PeerLocalAddr)":                                   etcdFeature,

	"TestCtlV3(AuthMemberUpdate|MemberAdd|MemberAddAsLearner|MemberUpdate|MemberUpdatePeerTLS)": peerScheme,
	"TestEtcdUnixPeers|TestClusterVersion":                                                      peerScheme,

	"TestV3Metrics.*|TestNoMetricsMissing|TestConnectionMultiplexing":       "it needs more metrics, or expvar",
	"TestEtcdPeerCNAuth|TestConnectionRejectMessage|.*MissingClientTLSInfo": "it expects lines of etcd's log",
	"TestEtcdPeer(MultiCN|Name)Auth":                                        "a first start needs all members, and it lets only two of three connect",
	".*LearnerWithOneMemberDown":                                            "zebu adds a learner whenever there is a quorum",
	"TestCtlV3GetFormat":                                                    "it expects etcd's ids",
	"TestCurlV3MaintenanceStatus":                                           "the applied index and the size of an empty cluster are 0",
	"TestHTTP.*Handler/network_partitioned":                                 "it blocks only incoming connections, and a follower needs none",
	"TestCtlV3MoveLeaderScenarios":                                          "directly after the start, another member can win the election",
	"TestWatchDelay.*|TestGracefulShutdown":                                 "it measures times",
	"TestCurlV3_MaxStreams.*_(Medium|Large)":                                "it repeats a smaller test with hundreds of processes",
	"TestEtcdExampleConfig":                                                 "it needs a file of etcd's repository",
	".*CompletionBash":                                                      "it uses no server",
}
