// Package habits does to zebu what operators do to ZooKeeper and etcd, and compares the outcomes
// with those of the real servers. See "Runbook tests" in ../README.md.
package habits
