// Package etcdtest compares zebu's gateway with a real etcd server. It sends the same requests to
// both, over gRPC and JSON. Responses, error codes, error texts and watch events must be equal. It
// is a separate module, so that zebu does not depend on etcd's server.
//
//	go test .
package etcdtest
