// Package etcdtest tests `zebu copy` with an etcd server, which runs in the test's process. It is a
// separate module, so that zebu does not depend on etcd's server.
//
//	go test .
//
// This package is a part of zebu's tests, and is not meant for other modules.
package etcdtest
