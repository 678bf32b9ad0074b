package server

import (
	"io"
	"os"

	"zebu/conf"
	"zebu/proto"
)

// oracleReader is the state of a read of the oracle's file. A goroutine of its own does the read,
// because the file is usually on a shared disk, which can hang.
type oracleReader struct {
	answer  chan bool // nil if no read is running
	started proto.Millis
}

// askOracle passes the oracle's answer to the member if it needs one. A read that takes longer than
// a tick counts as a refusal.
func (e *ensemble) askOracle() {
	o, now := &e.oracle, e.stats.now.Mono
	asks := e.m.AsksOracle()
	overdue := now-o.started > e.s.cfg.TickTime
	select {
	case grants := <-o.answer:
		o.answer = nil
		if asks && !overdue {
			e.m.SetOracleAnswer(grants)
			return
		}
	default:
	}
	switch {
	case !asks:
	case o.answer == nil:
		answer := make(chan bool, 1)
		o.answer, o.started = answer, now
		e.s.tasks.Go(func() {
			answer <- oracleGrants(e.s.cfg.Quorum.OraclePath)
			signal(e.l.in.wake)
		})
	case overdue:
		e.m.SetOracleAnswer(false)
	}
}

// oracleGrants reports whether the first character in the oracle's file is '1' (oraclePath,
// docs/protocol/election.md#quorums). It returns false if the file cannot be read.
func oracleGrants(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var first [1]byte
	_, err = io.ReadFull(f, first[:])
	return err == nil && first[0] == '1'
}

// epochWait converts leader.maxTimeToWaitForEpoch for [replica.MemberOptions]. A negative setting
// becomes 0, which means no limit. The setting 0 becomes 1 ms.
func epochWait(q *conf.Quorum) proto.Millis {
	if q.MaxTimeToWaitForEpoch < 0 {
		return 0
	}
	return max(1, millis(q.MaxTimeToWaitForEpoch))
}
