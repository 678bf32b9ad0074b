// Package etcdtest tests `zebu copy` with an etcd server, which runs in the test's process. It is a
// separate module, so that zebu does not depend on etcd's server.
//
//	go test .
package etcdtest
