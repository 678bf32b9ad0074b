// Package etcdtest compares zebu's mvcc and auth with etcd's own storage/mvcc, lease, txn, auth and
// apply packages. It sends generated requests to both. Every response, error, event and hash must
// be equal. It is a separate module, so that etcd's storage and raft do not become dependencies of
// zebu.
//
//	go test .                                            # a few seconds
//	go test . -run Differential -ops 5000000 -timeout 0  # several minutes
package etcdtest
