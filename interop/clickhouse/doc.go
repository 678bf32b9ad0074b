// Package clickhouse tests ClickHouse Keeper's dialect in ensembles, with raw frames and with
// ClickHouse's own client.
//
// This package only tests zebu, and is not meant for other modules.
package clickhouse
