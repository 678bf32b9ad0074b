package replicastore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage/filenames"
)

// This file salvages a damaged key space; see the package documentation.

// planSalvage handles keys that cannot be opened. The error is their problem, with the offer of a
// salvage if that is possible. There is no error if the operator has accepted it.
func (r *recoverer) planSalvage(p plan) (plan, error) {
	var damaged *KeysError
	if r.h.hasPeers() || !errors.As(r.currentErr, &damaged) {
		return p, r.currentErr
	}
	problem := *damaged
	if err := r.surveyLoss(p, &problem); isFailedCall(err) {
		return p, err
	} else if err != nil {
		r.h.log().Warn("the etcd keys cannot be salvaged", zap.Error(err))
		return p, r.withoutSalvage(*damaged)
	}
	accepted, err := r.isAccepted(&problem)
	if err != nil {
		return p, err
	}
	if problem.rebuild && !accepted { // the command prefers the logs, and loses no key
		problem.LostKeys = nil
	}
	if !r.dryRun {
		for keys := range slices.Chunk(problem.LostKeys, keysInLine) {
			r.h.log().Warn("a salvage loses these keys", zap.Strings("keys", keys))
		}
	}
	if !accepted {
		return p, &problem
	}
	p.accepted, p.salvage = &problem, true
	return p, nil
}

// isFailedCall reports whether err says nothing about the files, as with a lack of memory or of
// permission. It is no reason to give up keys.
func isFailedCall(err error) bool {
	return errors.As(err, new(syscall.Errno)) && !isLoss(err)
}

// withoutSalvage returns the problem of keys that cannot be salvaged.
func (r *recoverer) withoutSalvage(problem KeysError) error {
	var err error
	if problem.rebuild, err = r.canRebuild(); err != nil {
		return err
	}
	problem.giveUp = !problem.rebuild
	return &problem
}

// canRebuild reports whether the logs have all etcd transactions since the keys were empty.
func (r *recoverer) canRebuild() (bool, error) {
	complete, _, err := r.scan(r.emptyAt(), r.Info.SnapshotZxid)
	return complete, err
}

// findByID returns the name of the only key space with an id. That replaces a damaged CURRENT.
func (k *Keys) findByID(id string) (string, error) {
	names, err := k.dirs()
	if err != nil {
		return "", err
	}
	var found []string
	for _, name := range names {
		own, err := k.readID(k.path(name))
		if isFailedCall(err) {
			return "", err
		}
		if own != "" && own == id {
			found = append(found, name)
		}
	}
	if len(found) != 1 {
		return "", fmt.Errorf("%d directories have the id in %s", len(found), syncedName)
	}
	return found[0], nil
}

// surveyLoss adds to a problem what a salvage would lose at most. It changes no file.
func (r *recoverer) surveyLoss(p plan, problem *KeysError) error {
	if name, err := r.h.Keys.findByID(p.synced.name); err == nil {
		r.currentName = name
	} else if r.currentName == "" || isFailedCall(err) {
		return err
	}
	dir := r.h.Keys.path(r.currentName)
	id, err := r.h.Keys.readID(dir)
	if err != nil {
		return err
	}
	discard := func(*mvcc.Batch) error { return nil }
	loss, meta, err := readRemains(r.h.Keys.Engine, dir, mvcc.NewImporter(discard))
	if err != nil {
		return err
	}
	p.from = &candidate{id: id}
	if !p.sameID() || max(meta.Applied, p.synced.zxid) > r.Replica.Applied() {
		return errors.New("they do not belong to the logs")
	}
	problem.LostKeys = slices.Sorted(maps.Keys(loss.keys))
	problem.loss = describeLoss(problem.LostKeys, loss.compactAt)
	problem.keepsWrites = len(problem.LostKeys) == 0
	isCut := false
	err = r.eachAfter(meta.Applied, func(t replica.EtcdTxn) error {
		record, err := mvcc.DecodeRecord(t.Record)
		if err != nil {
			return err
		}
		if !isCut && loss.needsLostValue(record.Request) {
			isCut, problem.keepsWrites = true, false
			problem.loss += fmt.Sprintf(", and so may be the etcd writes from %v on", t.Zxid)
		}
		problem.opensAccess = problem.opensAccess || (isCut && record.Kind >= mvcc.KindAuthEnable)
		return nil
	})
	if err != nil {
		return err
	}
	problem.rebuild, err = r.canRebuild()
	return err
}

// namedKeys is how many lost keys the message of a start names.
const namedKeys = 10

// keysInLine is how many lost keys one line of the log names.
const keysInLine = 1000

func describeLoss(keys []string, compactAt int64) string {
	if len(keys) == 0 && compactAt == 0 {
		return "the keys are rebuilt from their intact files and the logs, without any loss"
	}
	if len(keys) == 0 {
		return fmt.Sprintf("the revisions before %d are lost, but no key", compactAt)
	}
	names := fmt.Sprintf("%q", keys[:min(len(keys), namedKeys)])
	if len(keys) > namedKeys {
		names += fmt.Sprintf(" and %d more, which the log and 'zebu config check' name,",
			len(keys)-namedKeys)
	}
	return "the keys " + names + " and all old revisions are lost"
}

// eachAfter calls f for the etcd transactions after z. It fails if the logs may lack one.
func (r *recoverer) eachAfter(z proto.Zxid, f func(replica.EtcdTxn) error) error {
	if snapshot := r.Info.SnapshotZxid; z < snapshot {
		complete, err := r.h.scanEtcd(z, snapshot, f)
		if err != nil {
			return err
		}
		if !complete {
			return fmt.Errorf("the logs do not lead from %v to the snapshot at %v", z, snapshot)
		}
	}
	for _, t := range r.Replica.EtcdTail() {
		if t.Zxid <= z {
			continue
		}
		if err := f(t); err != nil {
			return err
		}
	}
	return nil
}

// readRemains passes the records of a damaged key space to an importer.
func readRemains(engine Engine, dir string, to *mvcc.Importer) (*lostValues, mvcc.Meta, error) {
	view, changes, err := engine.Salvage(dir)
	if err != nil {
		return nil, mvcc.Meta{}, err
	}
	defer view.Close()
	loss := &lostValues{Importer: to, changes: changes, keys: map[string]bool{}}
	meta, err := mvcc.ReadContents(view, loss)
	if err != nil {
		return nil, meta, err
	}
	return loss, meta, to.Finish(meta)
}

// salvage makes a new key space from the current one and the log, and puts it into use.
func (r *recoverer) salvage() (*OpenKeys, error) {
	if err := r.closeUnused(); err != nil { // it is open if only CURRENT is damaged
		return nil, err
	}
	k, old := r.h.Keys, &OpenKeys{Dir: r.h.Keys.path(r.currentName)}
	id, err := k.readID(old.Dir)
	if err != nil {
		return nil, err
	}
	var loss *lostValues
	space, err := k.Create(r.Replica.Applied(), func(s Storage) (err error) {
		loss, _, err = readRemains(k.Engine, old.Dir, mvcc.NewImporter(s.Commit))
		return err
	})
	if err != nil {
		return nil, err
	}
	r.opened = append(r.opened, &candidate{space: space})
	if err := r.applyTail(space, loss); err != nil {
		return nil, err
	}
	r.skipLog(space)
	if err := r.dropLostValues(space, loss); err != nil {
		return nil, err
	}
	// With the same id, CURRENT alone decides which of the two is in use.
	if err := k.setID(space, cmp.Or(id, space.id)); err != nil {
		return nil, err
	}
	if err := k.SetDiffers(old, true); err != nil { // so that no start removes it
		return nil, err
	}
	if err := k.Use(space); err != nil {
		return nil, err
	}
	return space, r.keepDamaged(old, space)
}

// applyTail applies the rest of the log, up to the first request that needs a lost value.
func (r *recoverer) applyTail(space *OpenKeys, loss *lostValues) error {
	err := r.eachAfter(space.Store.Applied(), func(t replica.EtcdTxn) error {
		record, err := mvcc.DecodeRecord(t.Record)
		if err != nil {
			return err
		}
		if loss.needsLostValue(record.Request) {
			r.h.log().Warn("salvage: a write needs a lost value, so it and all later etcd writes "+
				"are lost", zap.Stringer("zxid", t.Zxid))
			return errFound
		}
		result, err := space.evaluate(t)
		if err != nil {
			return err
		}
		for _, e := range result.Events {
			loss.replace(string(e.Kv.Key), e.Kv.ModRevision)
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return nil
	}
	return err
}

// dropLostValues deletes the keys whose values are lost, and compacts all revisions that have one.
func (r *recoverer) dropLostValues(space *OpenKeys, loss *lostValues) error {
	store := space.Store
	do := func(request mvcc.Message) error {
		z := store.Applied() + 1
		asRoot := mvcc.NewInternalRecord(request, z.Epoch())
		asRoot.User = "root" // it exists whenever authentication is enabled
		record, err := asRoot.Encode()
		if err != nil {
			return err
		}
		result, err := space.evaluate(replica.EtcdTxn{Zxid: z, Record: record})
		return cmp.Or(err, result.Err)
	}
	for _, key := range slices.Sorted(maps.Keys(loss.keys)) {
		if err := do(&pb.DeleteRangeRequest{Key: []byte(key)}); err != nil {
			return fmt.Errorf("delete %q: %w", key, err)
		}
		loss.replace(key, store.Revision())
		r.h.log().Warn("salvage: deleted a key whose value is lost", zap.String("key", key))
	}
	if loss.compactAt <= store.Compacted() {
		return nil
	}
	r.h.log().Warn("salvage: compacted the keys", zap.Int64("revision", loss.compactAt))
	return do(&pb.CompactionRequest{Revision: loss.compactAt})
}

// keepDamaged gives the old key space a name that no start looks at.
func (r *recoverer) keepDamaged(old, salvaged *OpenKeys) error {
	k := r.h.Keys
	kept := k.path(fmt.Sprintf("%s%x", filenames.Damaged, int64(salvaged.Store.Applied())))
	if err := k.FS.Rename(old.Dir, kept); err != nil {
		return err
	}
	r.h.log().Warn("salvage: retaining the corrupt keys until 'zebu datadir purge --kept'",
		zap.String("dir", kept))
	if err := k.FS.SyncDir(k.Root()); err != nil {
		return err
	}
	return k.remove(filepath.Join(kept, differsName))
}
