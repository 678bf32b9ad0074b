// Package platforms runs what zebu ships where users run it, such as under systemd and Kubernetes.
// It has only tests, which "make test-platforms" runs. README.md describes them.
package platforms
