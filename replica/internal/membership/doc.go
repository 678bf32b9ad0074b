// Package membership owns a member's configurations: the committed one, and the one that has been
// proposed after it, if there is any. It supplies them to the election and to a new leader, and
// decides when they are saved.
//
// # What must hold
//
// Two leaders cannot both commit writes as long as their quorums intersect. A leader proposes one
// change at a time, and needs a quorum of the old and of the new voters from the proposal until the
// commit. So quorums intersect if each server enters an election with these configurations:
//
//   - A. The committed one is at most one change behind the last configuration of its history,
//     unless some leader has committed that configuration already.
//   - B. The proposed one is the last configuration of its history, if that is newer.
//
// A server whose history is older than a committed change cannot win: a quorum of the old voters
// has logged that change, and votes for no older history.
//
// Without A, a server could be elected by voters that have all been removed. Without B, a server
// that ignores a proposal in its history could be elected by the old voters alone, while the new
// voters commit writes. And a server with a proposal that its history lacks would commit a change
// that has failed, or one that its learners cannot learn from the history.
//
// # Why it holds
//
// The committed configuration only moves forward, and only to one that a leader has committed. It
// comes from a commit, from the start of service, or from the notification of another server. For
// A, a second proposal of a leader also counts as the commit of its first; see
// [Membership.commitPrevious]. The caller saves a committed configuration before any later write.
// Only a snapshot can bring several changes at once. They are all committed, and by B the server
// then needs a quorum of the last one's voters.
//
// B is harder, because a proposal is on disk twice: as a transaction in the history, and in a file
// of its own. The two cannot be written atomically. A crash can come between them, and a link can
// break between TRUNC and NEWLEADER, after which the learner may be elected. The history therefore
// decides, and the file only says whether to check the history:
//
//  1. A proposal is saved before the transaction or snapshot that contains it.
//  2. A proposal is removed from the file only after it has left the history, or when a
//     configuration that is at least as new has been committed. A timeout never removes it, because
//     it may have been committed.
//  3. Before each election, a server whose file has a proposal takes the last configuration of its
//     history instead, or none if that is not newer than the committed one. The exceptions are in
//     [Membership.historyIsAuthoritative].
//
// By rules 1 and 2, the file has a proposal whenever the history has one, at any point of a crash.
// Rule 3 then makes the two equal. A restart begins with an election, so it needs no rule of its
// own.
//
// The history alone is not enough, because an operator can replace the members in the files. The
// next leader gives these members a version above all that the history has, and the files have that
// version before they get another proposal. So rule 3 does not bring the old members back.
//
// # A read-only configuration directory
//
// While the file lastSeenConfig holds a proposal, the file committedConfig holds the committed
// configuration, whatever its quorums. If the newest configuration is committed, startup also uses
// the configuration in zoo.cfg, and its ports. If it is only proposed, startup also uses
// committedConfig, and its ports.
//
// # Learners that join during a proposal
//
// NEWLEADER carries the newest configuration, even if that is only proposed. If it carried the
// committed one, a follower would save that in place of the proposal, although its log may still
// contain the proposal after a crash.
package membership
