package lab

// Agrees is the former name of [Server.RecordCommit].
//
// Deprecated: use [Server.RecordCommit].
func (s *Server) Agrees(position, cmd int, epoch, index int64) {
	s.RecordCommit(position, cmd, epoch, index)
}

// Took is the former name of [Server.RecordRole].
//
// Deprecated: use [Server.RecordRole].
func (s *Server) Took(role string, leader int, epoch int64, note string) {
	s.RecordRole(role, leader, epoch, note)
}

// Enter is the former name of [Server.SetEpoch].
//
// Deprecated: use [Server.SetEpoch].
func (s *Server) Enter(epoch int64) {
	s.SetEpoch(epoch)
}

// Serves is the former name of [Server.RecordServing].
//
// Deprecated: use [Server.RecordServing].
func (s *Server) Serves(leads bool, epoch, index int64) {
	s.RecordServing(leads, epoch, index)
}

// Commits is the former name of [Server.RecordCommitIndex].
//
// Deprecated: use [Server.RecordCommitIndex].
func (s *Server) Commits(epoch, index int64) {
	s.RecordCommitIndex(epoch, index)
}

// Syncs is the former name of [Server.RecordLearnerSync].
//
// Deprecated: use [Server.RecordLearnerSync].
func (s *Server) Syncs(learner int, how string, epoch, index int64, note string) {
	s.RecordLearnerSync(learner, how, epoch, index, note)
}

// Members is the former name of [Server.RecordVoters].
//
// Deprecated: use [Server.RecordVoters].
func (s *Server) Members(voters []int) {
	s.RecordVoters(voters)
}

// Initial is the former name of [Server.InitialVoters].
//
// Deprecated: use [Server.InitialVoters].
func (s *Server) Initial() []int {
	return s.InitialVoters()
}

// Campaigned is the former name of [Server.RecordElection].
//
// Deprecated: use [Server.RecordElection].
func (s *Server) Campaigned(round int64) { s.RecordElection(round) }
