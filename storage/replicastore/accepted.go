package replicastore

import (
	"encoding/binary"
	"slices"

	"zebu/mvcc"
	"zebu/proto"
)

// An operator can accept a loss on one member although another one, which lags or is down, has good
// keys. That member later gets a snapshot, before any comparison could show the difference. So the
// accepted keys have a record of the loss, which every snapshot passes on. A member whose own keys
// lack that record keeps them for the operator.

// acceptedKey is the key of that record. Its value is the last zxid of the member's log at the
// time. Package mvcc does not use the prefix, so the record is not part of the state or its digest.
const acceptedKey = "xaccepted"

// recordLoss records that these keys were accepted in place of the true ones at z.
func (s *OpenKeys) recordLoss(z proto.Zxid) error {
	view := s.Storage.View()
	meta, err := mvcc.ReadMeta(view)
	view.Close()
	if err != nil {
		return err
	}
	record := mvcc.Op{
		Key:   []byte(acceptedKey),
		Value: binary.BigEndian.AppendUint64(nil, uint64(z)),
	}
	commit := func(b *mvcc.Batch) error {
		b.Ops = slices.Insert(b.Ops, 0, record)
		return s.Storage.Commit(b)
	}
	return mvcc.NewImporter(commit).Finish(meta) // a batch must end with the meta record
}

// lastLoss returns the zxid of the last accepted loss, or 0.
func (s *OpenKeys) lastLoss() (z proto.Zxid, err error) {
	view := s.Storage.View()
	defer view.Close()
	_, err = view.Get([]byte(acceptedKey), func(value []byte) error {
		_, err := binary.Decode(value, binary.BigEndian, &z)
		return err
	})
	return z, err
}

// keepKeysFromBeforeLoss marks the keys in use as differing if they are from before a loss that was
// accepted for the received ones.
func (k *Keys) keepKeysFromBeforeLoss(received *OpenKeys) error {
	loss, err := received.lastLoss()
	if err != nil || loss == 0 || k.inUse == nil {
		return err
	}
	ownLoss, err := k.inUse.lastLoss()
	if err == nil && (ownLoss >= loss || k.inUse.isEmpty()) {
		return nil
	}
	return k.SetDiffers(k.inUse, true)
}

// isEmpty reports whether the storage is known to have no keys, leases, users or roles.
func (s *OpenKeys) isEmpty() bool {
	view := s.Storage.View()
	defer view.Close()
	stop := func(_, _ []byte) error { return errFound }
	return view.Scan([]byte{0}, []byte(acceptedKey), stop) == nil
}
