package peertest

// partition describes which directions between members are cut, relative to the leader.
type partition struct {
	Name              string
	LeaderLosesQuorum bool
	Cut               func(n *NamespaceNetwork, leader *Member, others []*Member)
	// Minority returns the members that cannot serve.
	Minority func(leader *Member, others []*Member) []*Member
}

func onlyLeader(leader *Member, _ []*Member) []*Member { return []*Member{leader} }

func firstOther(_ *Member, others []*Member) []*Member { return others[:1] }

// Partitions are the partitions that tests create in an ensemble of three.
var Partitions = []partition{
	{
		Name:              "the leader alone",
		LeaderLosesQuorum: true,
		Minority:          onlyLeader,
		Cut: func(n *NamespaceNetwork, leader *Member, others []*Member) {
			for _, o := range others {
				n.Separate(leader.ID, o.ID)
			}
		},
	}, {
		Name:              "the leader sends nothing",
		LeaderLosesQuorum: true,
		Minority:          onlyLeader,
		Cut: func(n *NamespaceNetwork, leader *Member, others []*Member) {
			for _, o := range others {
				n.Cut(leader.ID, o.ID)
			}
		},
	}, {
		Name:              "the leader receives nothing",
		LeaderLosesQuorum: true,
		Minority:          onlyLeader,
		Cut: func(n *NamespaceNetwork, leader *Member, others []*Member) {
			for _, o := range others {
				n.Cut(o.ID, leader.ID)
			}
		},
	}, {
		Name:     "a follower alone",
		Minority: firstOther,
		Cut: func(n *NamespaceNetwork, leader *Member, others []*Member) {
			for _, o := range append(others[1:len(others):len(others)], leader) {
				n.Separate(others[0].ID, o.ID)
			}
		},
	}, {
		Name:     "only the link between a follower and the leader is cut",
		Minority: firstOther,
		Cut: func(n *NamespaceNetwork, leader *Member, others []*Member) {
			n.Separate(leader.ID, others[0].ID)
		},
	}, {
		Name:     "a follower receives nothing",
		Minority: firstOther,
		Cut: func(n *NamespaceNetwork, leader *Member, others []*Member) {
			for _, o := range append(others[1:len(others):len(others)], leader) {
				n.Cut(o.ID, others[0].ID)
			}
		},
	},
}
