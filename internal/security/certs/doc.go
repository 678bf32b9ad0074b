// Package certs gives every port of zebu its certificates: the client port, the links between
// servers, the AdminServer, metrics and the etcd API.
//
// A [Source] reads the key store and the trust store that [Options] name. It accepts PEM, PKCS#12
// and JKS files, and directories as cert-manager mounts them. It reads files again when they have
// changed. It returns configurations for crypto/tls that always use the current files, logs failed
// handshakes, and knows when certificates expire.
//
// Peers are trusted as Java's TLS trusts them, because ensembles that run with Apache ZooKeeper
// must also run with zebu: see [Options.Strict].
//
// [SubjectName] returns the identity of a certificate in ACLs, and [CheckNames] compares the names
// in a certificate with host names. [Detect] tells TLS from plain text.
//
// [Links] contains the sources of all links of a server.
//
// The package starts no goroutine, but package revocation does for a download. Package ca makes
// certificates, and package certstest makes them for tests.
package certs
