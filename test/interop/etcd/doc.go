// Package etcd tests zebu's etcd API with etcd's own programs and clients.
package etcd
