// Package conf reads the configuration of a server: ZooKeeper's zoo.cfg, its dynamic configuration
// file and Java system properties. The result is a valid [Config]
// (docs/protocol/reconfiguration.md#configuration-files and docs/reference/configuration.md). For
// each key without an effect there is a [Warning] with the reason. The source of each value is
// known.
//
// [DynamicFiles] writes the files that store an ensemble's configuration after a reconfiguration.
//
// One table, which begins in keys.go, maps each key to a field of [Config], or to the reason why
// the key has no effect. Parsing, "zebu config check", warnings and docs/reference/configuration.md
// use this table. To add a key, add a line to the table and its meaning to meanings.txt, and read
// the field outside this package. Tests check that. Then "go test ./conf -run TestDocs -update"
// adds it to the manual.
package conf
