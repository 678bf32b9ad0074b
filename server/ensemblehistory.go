package server

import (
	"go.uber.org/zap"

	"zebu/internal/data/history"
	"zebu/storage"
)

// corruptHistory is a key in [problems].
const corruptHistory = "damaged history"

const untilLeadersState = "it does not vote until it has received a leader's state"

// damageProblem describes a member whose logs or snapshots are damaged.
func damageProblem(reason string, store *storage.Store) string {
	return "its history is damaged, and " + untilLeadersState + ": " + reason + ". " +
		history.DamageAdvice(store)
}

// keysProblem describes a member whose etcd keys cannot be used.
func keysProblem(bad *history.KeysError) string {
	return "its etcd keys cannot be used, and " + untilLeadersState + ": " + bad.Problem + ". " +
		keysAdvice(bad)
}

func keysAdvice(bad *history.KeysError) string {
	return "If the other servers cannot elect a leader without it, stop it and " + bad.Advice() +
		". See docs/recovery.md."
}

func (s *Server) reportDamage(reason string) {
	s.problems.set(corruptHistory, damageProblem(reason, s.store))
	s.log.Error("the history of this server is damaged: "+untilLeadersState,
		zap.String("damage", reason), zap.String("hint", history.DamageAdvice(s.store)))
}

func (s *Server) reportBadKeys(bad *history.KeysError) {
	if s.problems.set(corruptHistory, keysProblem(bad)) {
		s.log.Error("this server does not vote until it has received the leader's state",
			zap.String("error", bad.Problem), zap.String("hint", keysAdvice(bad)))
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
