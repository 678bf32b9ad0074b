// Package failover tests that Curator, kazoo and go-zookeeper do not notice an election.
package failover
