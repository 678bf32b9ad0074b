package mutant

// The known bugs in the consent of earlier voters, and in the ensemble's identity.
func init() {
	const leader, member = "zab/consent.go", "replica/consent.go"
	Bugs = append(Bugs, bug("ConsentIgnored", "a leader needs only a quorum of its own lines",
		instead(member, `Earlier: «earlier»`, `nil`)),
		bug("StandaloneHasNoConsent", "a growing standalone server counts like an empty one",
			never(leader, `(last > 0 && p.last == last)`)),
		bug("StandaloneNotAsked", "added servers erase what a standalone server has written since",
			never(member, `l == nil && e.wasStandalone()`)),
		bug("WipedVoterRevivesHalf", "a wiped member elects the half that a recovery has replaced",
			always("replica/internal/eligibility/lineage.go", `l[0].Verifier().HasQuorum(witnesses)`)))
	addBug("zab", "TestLeaderNeedsTheConsentOfEachEarlierRule", "WipedVoterConsents",
		"a wiped voter counts like one with its data",
		always(leader, `l.consent.kept.Has(id)`))
	addBug("zab", "TestEarlierQuorumMustAlsoEnterTheEpoch", "EarlierQuorumNotSynced",
		"an epoch is established without a quorum of an earlier rule",
		never(leader, `!l.hasQuorum(r.Verifier(), ids)`))
	addBug("zab", "TestEmptyLeaderNeedsEveryVoter", "EmptyQuorumStarts",
		"a quorum of empty servers begins an ensemble",
		never(leader, `absent.Len() > 0`))
	addBug("replica", "TestLineagePrecedesTheLeadersHistory", "LineageAfterHistory",
		"a learner writes its leader's history before its lineage",
		skip("replica/links.go", `m.consent.adopt()`))
	addBug("replica", "TestStoredRuleBindsUntilTheHistoryReachesALaterConfiguration",
		"EditedDynamicFileTrusted", "a dynamic member leads with any server lines",
		always(member, `l.LeadsTo(c)`))
	addBug("replica", "TestWipedServerVotesForItsOnlyPeerUnlessItHasAnOracle", "WipedOracleVotes",
		"a server that has continued alone is wiped, and elects the other one",
		never("replica/internal/eligibility/decide.go", `b.anyReport(wasPeer)`))
	addBug("replica", "TestMemberFollowsAnotherEnsembleOnlyWithoutData", "OtherEnsembleFollowed",
		"a member gives up its data for another ensemble's",
		never(member, `f.IsOtherEnsemble(ensemble) && f.HasContent`))
}
