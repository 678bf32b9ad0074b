// Package client is the ZooKeeper client of zebu's own commands, such as the shell and copy. It
// keeps one session over a list of servers, and sets watches and identities again after it has
// reconnected. It supports every operation of ZooKeeper 3.9. It works with Apache ZooKeeper as well
// as with zebu (docs/protocol/client.md#encoding and docs/protocol/client.md#operations).
//
// [New] returns at once and connects in the background. Calls wait for a connection.
// [Options.ReconnectTimeout] limits how long, and [ConnectionError] says why there is none.
package client
