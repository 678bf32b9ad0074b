package statusreport

import (
	"fmt"

	"zebu/internal/client/fourletter"
	"zebu/internal/text/ui"
)

// etcdStatus is the status of the etcd key space on a server. Sizes are in bytes.
type etcdStatus struct {
	Revision  int64 `json:"revision"`
	Compacted int64 `json:"compactRevision"` // -1: never
	DBSize    int64 `json:"dbSize"`
	InUse     int64 `json:"dbSizeInUse"`
	Quota     int64 `json:"dbSizeQuota"` // 0: none
	Watchers  int64 `json:"watchers"`    // counts only this server's clients
	Leases    int64 `json:"leases"`
}

// etcdFrom returns the values of the etcd API from an answer to mntr, or nil if there are none.
func etcdFrom(v fourletter.Values) *etcdStatus {
	var e etcdStatus
	complete := readInts(v, map[string]*int64{
		"etcd_debugging_mvcc_current_revision":    &e.Revision,
		"etcd_debugging_mvcc_compact_revision":    &e.Compacted,
		"etcd_mvcc_db_total_size_in_bytes":        &e.DBSize,
		"etcd_mvcc_db_total_size_in_use_in_bytes": &e.InUse,
		"etcd_server_quota_backend_bytes":         &e.Quota,
		"etcd_debugging_mvcc_watcher_total":       &e.Watchers,
		"etcd_debugging_lease_total":              &e.Leases,
	})
	if !complete {
		return nil
	}
	return &e
}

// etcdTable has a row for each server that has reported an etcd API.
func (r *Report) etcdTable() *ui.Table {
	table := ui.NewTable("ETCD API OF", "REVISION", "COMPACTED", "DB SIZE", "IN USE", "QUOTA",
		"WATCHERS", "LEASES")
	for i := range r.Servers {
		e := r.Servers[i].Etcd
		if e == nil {
			continue
		}
		compacted, quota := "-", "-"
		if e.Compacted >= 0 {
			compacted = fmt.Sprint(e.Compacted)
		}
		if e.Quota > 0 {
			quota = ui.Bytes(e.Quota)
		}
		table.Add(r.Servers[i].Address, e.Revision, compacted, ui.Bytes(e.DBSize),
			ui.Bytes(e.InUse), quota, e.Watchers, e.Leases)
	}
	return table
}
