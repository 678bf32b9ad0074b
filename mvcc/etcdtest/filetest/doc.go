// Package filetest tests package etcdfile against etcd. etcdutl restores zebu's snapshots, and etcd
// starts from the result. In the other direction, zebu reads etcd's snapshots.
package filetest
