package server

import (
	"io"
	"os"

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
	o, now := &e.oracle, e.now
	asks := e.member.AsksOracle()
	overdue := now-o.started > e.env.Config.TickTime
	select {
	case grants := <-o.answer:
		o.answer = nil
		if asks && !overdue {
			e.member.SetOracleAnswer(grants)
			return
		}
	default:
	}
	switch {
	case !asks:
	case o.answer == nil:
		answer := make(chan bool, 1)
		o.answer, o.started = answer, now
		e.env.Go(func() {
			answer <- oracleGrants(e.env.Config.Quorum.OraclePath)
			e.in.Wake()
		})
	case overdue:
		e.member.SetOracleAnswer(false)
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
