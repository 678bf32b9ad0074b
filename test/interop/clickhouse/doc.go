// Package clickhouse tests ClickHouse Keeper's dialect in ensembles, with raw frames and with
// ClickHouse's own client.
package clickhouse
