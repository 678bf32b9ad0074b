// Package conf reads the configuration of a server: ZooKeeper's zoo.cfg, its dynamic configuration
// file and Java system properties. The result is a valid [Config]
// (docs/protocol/reconfiguration.md#configuration-files and docs/configuration.md). For each key
// without an effect there is a [Warning] with the reason. The source of each value is known. This
// package is a part of the zebu server, and is not meant for other modules.
//
// [DynamicFiles] writes the files that store an ensemble's configuration after a reconfiguration.
package conf
