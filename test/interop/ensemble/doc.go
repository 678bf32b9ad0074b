// Package ensemble tests ensembles of zebu and Apache ZooKeeper servers.
package ensemble
