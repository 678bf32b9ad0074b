// Package ensemble tests ensembles of zebu and Apache ZooKeeper servers.
//
// This package only tests zebu, and is not meant for other modules.
package ensemble
