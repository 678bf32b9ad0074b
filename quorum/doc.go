// Package quorum implements the configuration of an ensemble and the rules for quorums, without
// I/O.
//
// A [Config] contains the members of an ensemble. It can be parsed, printed and reconfigured. A
// [Set] is a set of servers. A [Verifier] determines which sets are quorums: [Majority],
// [Hierarchical] for groups and weights, and [Joint] while a reconfiguration is pending. An
// [Oracle] can let one of two servers continue alone.
//
// See docs/protocol/election.md#quorums, docs/protocol/reconfiguration.md#configuration-text and
// docs/protocol/reconfiguration.md#the-reconfig-operation.
package quorum
