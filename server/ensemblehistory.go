package server

import (
	"go.uber.org/zap"

	"zebu/internal/data/datadir"
	"zebu/internal/data/history"
)

// corruptHistory is a key in [problems].
const corruptHistory = "damaged history"

func (s *Server) reportDamage(reason string) {
	s.problems.set(corruptHistory, datadir.DamageProblem(reason, s.store))
	s.log.Error("the history of this server is damaged: "+datadir.UntilLeadersState,
		zap.String("damage", reason), zap.String("hint", history.DamageAdvice(s.store)))
}

func (s *Server) reportBadKeys(bad *history.KeysError) {
	if s.problems.set(corruptHistory, datadir.KeysProblem(bad)) {
		s.log.Error("this server does not vote until it has received the leader's state",
			zap.String("error", bad.Problem), zap.String("hint", datadir.KeysAdvice(bad)))
	}
}

// checkHistory updates the reported problem after a synchronisation with a leader.
func (e *ensemble) checkHistory() {
	switch {
	case !e.s.rep.EtcdFits():
		e.s.reportBadKeys(e.s.etcd.keys.NotInLeadersHistory())
	case !e.m.Lost() && e.s.problems.set(corruptHistory, ""):
		e.s.log.Info("the history is complete again: this server votes")
	}
}
