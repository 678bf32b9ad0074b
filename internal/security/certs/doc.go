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
// OpenSSL's TRUSTED CERTIFICATE is skipped if its settings reject serverAuth, clientAuth or all
// purposes, or allow only other purposes. Otherwise it is trusted for clients and servers. A CA in
// the chain of a private key in a PKCS#12 store is trusted if the store contains a second copy, or
// only private keys and their chains.
//
// Of several private keys, each handshake chooses one: first by whether the peer accepts its
// algorithm and CA, then by the certificate's purpose, its validity and the requested host. Ties go
// to EC over RSA, then to the first key.
//
// [SubjectName] returns the identity of a certificate in ACLs, and [CheckNames] compares the names
// in a certificate with host names. [Detect] tells TLS from plain text.
//
// [Links] contains the sources of all links of a server.
//
// The package starts no goroutine, but package revocation does for a download. Package ca makes
// certificates, and package certstest makes them for tests.
package certs
