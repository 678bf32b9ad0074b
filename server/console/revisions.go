package console

// The logs show the effects of etcd requests only if they go back to the first transaction. The key
// space has the effects since its last compaction, but neither times nor clients. This file reads
// them through the etcd API, with the user's token.

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/sleep"
	"zebu/storage/dump"
	"zebu/storage/timetravel"
	"zebu/storage/treecopy"
)

const (
	progressInterval = 50 * time.Millisecond
	deletedKeySize   = 100 // the memory for a key of an undo, without its name
)

var errCompacted = fail(http.StatusGone, "A compaction has removed these revisions. Search again: "+
	"keys that are no longer listed need a backup.")

// revisionRow is the deletions of one revision, or of consecutive ones under one parent prefix.
type revisionRow struct {
	Root  []byte `json:"root"` // as in a [deletion]
	Count int    `json:"count"`
	First int64  `json:"first,string"`
	Last  int64  `json:"last,string"`

	dir string // of the last key
}

type revisionList struct {
	Deletions []revisionRow `json:"deletions"` // oldest first
	Compacted int64         `json:"compacted,string,omitempty"`
	Earlier   int64         `json:"earlier,string,omitempty"` // UntilRevision of the previous page
}

// add adds a deleted key to its row. It drops the oldest rows beyond a page.
func (l *revisionList) add(key string, revision int64) error {
	dir, _ := path.Split(key)
	if n := len(l.Deletions); n == 0 || !l.Deletions[n-1].continuesWith(dir, revision) {
		for fitting(l.Deletions, revisionRow.size) < len(l.Deletions) {
			l.Earlier = l.Deletions[0].Last
			l.Deletions = slices.Delete(l.Deletions, 0, 1)
		}
		l.Deletions = append(l.Deletions, revisionRow{First: revision})
	}
	row := &l.Deletions[len(l.Deletions)-1]
	row.Root = []byte(dump.KeyRoot(string(row.Root), key))
	row.Count, row.Last, row.dir = row.Count+1, revision, dir
	return nil
}

func (r revisionRow) continuesWith(dir string, revision int64) bool {
	return revision == r.Last || (revision == r.Last+1 && dir == r.dir)
}

func (r revisionRow) size() int { return len(r.Root) + len(r.dir) }

// eachDeletedKey calls f for each key with a prefix that a range of revisions has deleted. It omits
// keys with a lease, which an undo does not restore.
func (c *console) eachDeletedKey(
	j *job, prefix []byte, first, last int64, f func(key string, revision int64) error,
) error {
	if first > last {
		return nil
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(j.ctx)
	defer cancel()
	// With PrevKv, all values that one revision has deleted would be in memory together.
	reader := keyReader{ctx, pb.NewKVClient(c.Etcd)}
	q := &pb.WatchCreateRequest{
		StartRevision: first,
		Filters:       []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT},
	}
	watch, err := c.openWatch(ctx, prefix, q)
	if err != nil {
		return err
	}
	// Only a watch that has caught up responds to a progress request.
	asking.Go(func() {
		ask := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
			ProgressRequest: &pb.WatchProgressRequest{},
		}}
		for watch.Send(ask) == nil && sleep.For(ctx, progressInterval) {
		}
	})
	for {
		resp, err := watch.Recv()
		switch {
		case err != nil:
			return err
		case resp.CompactRevision != 0:
			return errCompacted
		case resp.Canceled:
			return watchClosed(resp)
		case !resp.Created && len(resp.Events) == 0 && resp.Header.Revision >= last:
			return nil
		}
		for _, e := range resp.Events {
			key, revision := string(e.Kv.Key), e.Kv.ModRevision
			if revision > last {
				return nil
			}
			old, err := timetravel.DeletedAt(revision).Read(reader, key)
			if err == nil && old.Lease == 0 {
				err = f(key, revision)
			}
			if err := cmp.Or(err, j.pace()); err != nil {
				return err
			}
		}
	}
}

// loadRevisions returns the keys of a [revisionRow]. Their values stay in the key space.
func (c *console) loadRevisions(j *job, in *restoreQuery) (treecopy.Saved, error) {
	var first, last int64
	_, err := fmt.Sscanf(in.Revisions, "%d..%d", &first, &last)
	if err != nil || first < 1 || last < first || last > c.Server.Etcd().Revision {
		return treecopy.Saved{}, fail(http.StatusBadRequest, "Expected past revisions like 7..9.")
	}
	prefix, size := strings.TrimSuffix(string(in.Root), "*"), 0
	keys := map[string]*timetravel.DeletedKey{}
	err = c.eachDeletedKey(j, []byte(prefix), first, last, func(key string, revision int64) error {
		keys[key] = timetravel.DeletedAt(revision)
		size += deletedKeySize + len(key)
		if size > maxStateBytes {
			return fail(http.StatusRequestEntityTooLarge, fmt.Sprintf("This restore needs too much "+
				"server memory. Until a compaction, 'etcdctl get --rev %d' reads the keys.", first-1))
		}
		return nil
	})
	reader := keyReader{j.ctx, pb.NewKVClient(c.Etcd)}
	return treecopy.Saved{Keys: reader, Deleted: &timetravel.Deleted{Keys: keys}}, err
}

// keyReader is the running key space as a [timetravel.KeyReader].
type keyReader struct {
	ctx context.Context
	kv  pb.KVClient
}

// Range implements [timetravel.KeyReader].
func (r keyReader) Range(q *pb.RangeRequest) (*pb.RangeResponse, error) {
	q.Serializable = true // this server has the revision
	return r.kv.Range(r.ctx, q)
}
