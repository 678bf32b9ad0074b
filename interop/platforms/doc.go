// Package platforms runs what zebu ships where users run it, such as under systemd and Kubernetes.
// It has only tests, which "make test-platforms" runs. README.md describes them.
//
// This package is not meant for other modules.
package platforms
