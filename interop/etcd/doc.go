// Package etcd tests zebu's etcd API with etcd's own programs and clients.
//
// This package only tests zebu, and is not meant for other modules.
package etcd
