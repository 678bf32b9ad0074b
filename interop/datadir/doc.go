// Package datadir tests that ZooKeeper can open zebu's data directories, and the reverse.
//
// This package only tests zebu, and is not meant for other modules.
package datadir
