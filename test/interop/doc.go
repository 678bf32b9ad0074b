// Package interop tests zebu's binary with the Go clients of both APIs. The tests of its
// subdirectories need the level all. They compare zebu with Apache ZooKeeper and etcd, and use the
// clients of both:
//
//   - backup: zebu backup and zebu restore; the backups of all releases
//   - clickhouse: ClickHouse's client, and Keeper's dialect in ensembles
//   - clients: the client protocol, the command line clients, zebu copy
//   - datadir: data directories that ZooKeeper and zebu open in turn
//   - ensemble: ensembles of ZooKeeper and zebu servers; the replacement under Kafka and Dubbo
//   - etcd: the etcd API
//   - failover: Curator, kazoo and go-zookeeper through elections
//   - fault: ensembles whose servers are killed, suspended and disconnected; chaos runs; upgrades
//   - habits: what operators do to data directories, on zebu and on the server that it replaces
//   - packages: the archives, the .deb and .rpm, the image and the Helm chart
//   - platforms: kubeadm, the .deb under systemd, and Windows under Wine
//   - recipes: package recipes together with Curator and kazoo
//   - suites: test suites of other projects
//   - discovery: Consul's client library, dig, HAProxy and Prometheus
//   - etcdrobustness: etcd's robustness tests
//
// The packages start their servers with test/harness/peertest. A test is skipped if a program that
// it needs is missing. If CI is set, the test fails instead; .ci/run installs all programs.
package interop
