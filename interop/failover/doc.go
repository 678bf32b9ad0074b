// Package failover tests that Curator, kazoo and go-zookeeper do not notice an election.
//
// This package only tests zebu, and is not meant for other modules.
package failover
