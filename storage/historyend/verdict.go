// Package historyend records how far a server's history went, and judges at each start whether the
// logs and snapshots still have all of it.
//
// # The model
//
// A history is complete if it has every write that the server has acknowledged. Checksums and zxids
// show damage inside the history. They do not show that its end is missing. So the server records
// the last durable zxid, the mark, in two files: historyEnd beside the logs, and copy.historyEnd
// beside the snapshots.
//
//  1. Neither file is ever above the durable history. They are raised after a sync, and lowered
//     before a truncation or a replacement. So a crash alone never looks like a loss, and a history
//     that ends before the higher of the two has lost writes.
//  2. historyEnd is written before each acknowledgement. So a history that reaches it is complete.
//  3. The copy is on the disk that the log must not wait for, so it lags by up to a second. But it
//     is written before the first acknowledgement of each log, and it says when no log is open. So
//     without historyEnd, a history that reaches the copy is complete if no log was open, or if its
//     last log still has its end.
//  4. Without both files, nothing shows a loss. Such a directory is new, or ZooKeeper's. If a
//     member finds no directory for its logs, it first records in the copy that there were some.
//
// In all other cases writes may be lost, and only the operator can accept that. The verdict is not
// stored: nothing changes the evidence until a leader's state replaces it, so the next start either
// reaches the same verdict, or finds that the files are back.
//
// The files are synced in the background. So a power cut can take the last second from them;
// docs/reference/files.md states that limit. With forceSync=no nothing is durable, and the copy
// records only that there are logs.
//
// historyEnd is synced every second and at a stop. The copy is synced for each new log, so after a
// power cut it may lag by half a minute.
package historyend

import (
	"cmp"
	"fmt"

	"zebu/proto"
	"zebu/storage/filenames"
)

// State is what one of the two files says.
type State uint8

// The states of a file. historyEnd has only the first three.
const (
	Missing  State = iota
	Damaged        // the file exists, but has no valid contents
	Open           // the history was durable up to the zxid, and may have gone on
	Closed         // the history ended at the zxid, and no log was open
	Unsynced       // there were logs, with an unknown end, as with forceSync=no
)

// Mark is the content of one file.
type Mark struct {
	State State
	Zxid  proto.Zxid // 0 unless State is Open or Closed
}

// Facts are what a start finds on the disk.
type Facts struct {
	// Unfinished is why a leader's state was replacing the history when the server stopped, or "".
	Unfinished string
	// Corruption says what is wrong with a log or a snapshot that the history needs, or is "".
	Corruption string

	End, Copy Mark       // historyEnd and its copy
	Last      proto.Zxid // the end of the history that can be read
	HasLogs   bool
	LogHasEnd bool // the last log ends with the transaction Last, and with its trailer
}

// Mark returns the zxid that the history must reach.
func (f Facts) Mark() proto.Zxid { return max(f.End.Zxid, f.Copy.Zxid) }

// Verdict says whether a history is complete, or why it may not be.
type Verdict uint8

// The verdicts. With any but Complete, a member does not vote, and another server does not start.
const (
	Complete   Verdict = iota
	Unfinished         // a leader's state has begun to replace the history
	Corrupt            // a log or a snapshot is damaged, or missing in the middle
	LogsLost           // all logs are gone, and the snapshots may lack their writes
	EndLost            // the history ends before the mark
	MarkLost           // nothing shows where the history should end
)

// Judge returns the verdict on a history. The package comment has the argument.
func Judge(f Facts) Verdict {
	reachesMark := max(f.Last, 0) >= f.Mark()
	switch {
	case f.Unfinished != "":
		return Unfinished
	case f.Corruption != "":
		return Corrupt
	case reachesMark && f.showsEnd():
		return Complete
	case !f.HasLogs:
		return LogsLost
	case !reachesMark:
		return EndLost
	}
	return MarkLost
}

// showsEnd reports whether no acknowledged write can have followed the mark and be lost.
func (f Facts) showsEnd() bool {
	switch {
	case f.End.State == Open, f.Copy.State == Closed:
		return true
	case f.Copy.State == Open:
		return f.LogHasEnd
	case f.Copy.State == Unsynced:
		return f.End.State == Missing && f.HasLogs
	}
	return f.End.State == Missing && f.Copy.State == Missing
}

// HadLogs begins the explanation of [LogsLost].
const HadLogs = "there were transaction logs"

// Explain returns what is wrong with a history whose logs belong in logDir, or "" if it is complete.
func (v Verdict) Explain(f Facts, logDir string) string {
	last := max(f.Last, 0)
	switch v {
	case Unfinished, Corrupt:
		return cmp.Or(f.Unfinished, f.Corruption)
	case LogsLost:
		return fmt.Sprintf(HadLogs+" in %s, and there are none now, so the "+
			"history ends at %v (check dataLogDir; if its volume was not mounted, mount it and "+
			"restart this server, and nothing is lost)", logDir, last)
	case EndLost:
		return fmt.Sprintf("the history in %s ends at %v, but it was durable up to %v: the end "+
			"of the last log is corrupt, or files are missing or are older copies",
			logDir, last, f.Mark())
	case MarkLost:
		return fmt.Sprintf("%s is corrupt or missing in %s, so the history, which ends at %v, "+
			"cannot be verified as complete", filenames.HistoryEnd, logDir, last)
	}
	return ""
}
