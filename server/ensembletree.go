package server

import (
	"fmt"
	"strings"

	"go.uber.org/zap"

	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/storage/datadir"
	"zebu/storage/replicastore"
)

// The member compares its tree with those of the others (package compare of the replica). This file
// tells the operator the result.

// Keys in [env.Problems].
const (
	treeDiffers = "tree differs"
	treeKept    = "tree kept"
)

const chooseTreeAdvice = "Start the missing voters that still have their data. If that is not " +
	"enough, choose one member: make it the leader with 'zebu move-leader', and then stop each " +
	"of the other members in turn, run 'zebu rejoin' on it, and start it; see " +
	"docs/recovery.md#znode-mismatch"

// treeReport is what the loop last knew about the comparison of the trees.
type treeReport struct{ state replica.ComparisonResult }

// update reports a new result of the comparison.
func (t *treeReport) update(e *ensemble) {
	var now treeReport
	now.state = e.member.TreeComparison()
	if now == *t {
		return
	}
	*t = now
	problem := t.problem()
	changed := e.env.Problems.Set(treeDiffers, problem)
	switch {
	case changed && problem != "":
		digest, _ := e.replica.Tree().Digest()
		e.env.Log.Error("znode mismatch between members", zap.String("problem", problem),
			zap.Stringer("zxid", e.replica.Applied()), zap.String("digest", fmt.Sprintf("%#x", digest)))
		if t.state == replica.KeysWrong {
			recordDamage(e.env, "the znodes of this server differ from those of a quorum")
		}
	case changed:
		e.env.Log.Info("znode mismatch cleared")
	}
}

func (t *treeReport) problem() string {
	switch t.state {
	case replica.KeysWrong:
		return datadir.TreeDiffers + " between this server and a quorum. It will not lead until " +
			"it has resynced from the quorum. Its old files are retained."
	case replica.KeysDisputed:
		return datadir.TreeDiffers + " between the members, and no quorum of voters is known to " +
			"share one tree. Clients get inconsistent results. " + chooseTreeAdvice
	}
	return ""
}

// reportDiverged reports the files of a tree that was replaced, until the operator has removed
// them. The repair itself is over too soon for anyone to notice. It reports whether there are any.
func reportDiverged(e *env.Env, h *replicastore.History) bool {
	problem := ""
	if kept := h.DivergedFiles(); len(kept) > 0 {
		problem = "its history differed from that of other members, and was replaced. Clients may " +
			"have read wrong data. The old logs and snapshots may have writes that no other server " +
			"has: examine " + strings.Join(kept, " and ") + " as described in " +
			"docs/recovery.md#znode-mismatch, then remove them with '" +
			datadir.PurgeKeptCommand(e.Config) + "'"
	}
	if changed := e.Problems.Set(treeKept, problem); changed && problem != "" {
		e.Log.Warn("this server retains an old tree", zap.String("problem", problem))
	}
	return problem != ""
}
