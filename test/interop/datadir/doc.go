// Package datadir tests that ZooKeeper can open zebu's data directories, and the reverse.
package datadir
