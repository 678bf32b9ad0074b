package etcddir

import (
	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
)

// A fence is an alarm CORRUPT. While there is one, etcd still logs the writes of its clients, but
// refuses those that change keys or leases. Each alarm has the id of a member, which need not
// exist.

// HasFence reports whether a snapshot has the fence with this id. It then also has all writes that
// etcd has accepted before that fence.
func HasFence(snapshot string, id uint64) (has bool, err error) {
	err = recoverPanic(func() error {
		db, err := bbolt.Open(snapshot, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
		if err != nil {
			return err
		}
		defer db.Close()
		return db.View(func(tx *bbolt.Tx) error {
			has = fencesOf(tx)[id]
			return nil
		})
	})
	return has, err
}

// fencesOf returns the ids of the fences in a database.
func fencesOf(tx *bbolt.Tx) map[uint64]bool {
	fences := map[uint64]bool{}
	if alarms := tx.Bucket([]byte("alarm")); alarms != nil {
		c := alarms.Cursor()
		for key, _ := c.First(); key != nil; key, _ = c.Next() {
			var a pb.AlarmMember
			if a.Unmarshal(key) == nil && a.Alarm == pb.AlarmType_CORRUPT {
				fences[a.MemberID] = true
			}
		}
	}
	return fences
}

// withoutFenced leaves out the logged writes that a fence has kept from changing keys. It updates
// fences.
func withoutFenced(logged []mvcc.Record, fences map[uint64]bool) (passed []mvcc.Record) {
	for _, w := range logged {
		switch r := w.Request.(type) {
		case *pb.AlarmRequest:
			if r.Alarm == pb.AlarmType_CORRUPT && r.Action == pb.AlarmRequest_ACTIVATE {
				fences[r.MemberID] = true
			} else if r.Alarm == pb.AlarmType_CORRUPT && r.Action == pb.AlarmRequest_DEACTIVATE {
				delete(fences, r.MemberID)
			}
		case *pb.PutRequest, *pb.DeleteRangeRequest, *pb.TxnRequest, *pb.LeaseRevokeRequest:
			if len(fences) > 0 {
				continue
			}
		}
		passed = append(passed, w)
	}
	return passed
}
