// Package clients tests zebu with ZooKeeper's clients. The same steps must have the same results on
// Apache ZooKeeper and on zebu.
package clients
