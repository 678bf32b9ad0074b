// Package kubernetes pins the versions of the API server and of the storage tests that
// "make kubernetes" runs.
package kubernetes

// With this import, "go mod tidy" keeps the modules that the tests of the package need.
import _ "k8s.io/apiserver/pkg/storage/etcd3"
