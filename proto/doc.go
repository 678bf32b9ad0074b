// Package proto implements ZooKeeper's wire and file formats: the Jute codec, all records of the
// client protocol (zookeeper.jute of release 3.9), the messages between servers, and transactions.
// It also defines the operation codes, error codes and number types that all of zebu uses. Other
// modules may use this package.
//
// The structs in records.go are the schema. `go generate ./proto` writes an Append and a Decode
// method for each of them to records_gen.go. Append appends the record's Jute encoding to a buffer.
// Decode reads the record from a [Decoder]. Decoded strings and byte slices alias the decoder's
// input, so Decode does not allocate them. Clone a string or slice that you keep longer than the
// input.
package proto

//go:generate go run ./internal/jutegen -in records.go -out records_gen.go
