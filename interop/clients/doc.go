// Package clients tests zebu with ZooKeeper's clients. The same steps must have the same results on
// Apache ZooKeeper and on zebu.
//
// This package only tests zebu, and is not meant for other modules.
package clients
