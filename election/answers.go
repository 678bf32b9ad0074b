package election

import "zebu/proto"

// answerInterval is the time, in milliseconds, in which the same question is not answered again
// with the same vote. It is shorter than any server waits before it sends its vote again.
const answerInterval proto.Millis = 100

// answers records which servers have been sent this server's current vote, and in answer to which
// vote. Without it, two servers would answer each other's answers forever if neither counts the
// other as a voter, or if they stay in different rounds.
type answers []sentAnswer

type sentAnswer struct {
	to       proto.ServerID
	question receivedVote
	at       proto.Millis
}

// maxAnswers limits the memory that unknown servers can make this server use.
const maxAnswers = 256

func (as *answers) clear() { *as = (*as)[:0] }

// due reports whether to send an answer, and records it as sent.
func (as *answers) due(now proto.Millis, to proto.ServerID, asked receivedVote) bool {
	for i := range *as {
		if a := &(*as)[i]; a.to == to {
			if a.question == asked && now-a.at < answerInterval {
				return false
			}
			a.question, a.at = asked, now
			return true
		}
	}
	if len(*as) == maxAnswers {
		as.clear()
	}
	*as = append(*as, sentAnswer{to, asked, now})
	return true
}

// answer sends v to one server, in answer to its notification n.
func (e *Election) answer(now proto.Millis, to proto.ServerID, n *proto.Notification, v Vote) {
	vote := Vote{n.Leader, n.Zxid, n.Round, n.PeerEpoch}
	asked := receivedVote{Vote: vote, from: to, state: n.State}
	if e.answers.due(now, to, asked) {
		e.send(to, v)
	}
}
