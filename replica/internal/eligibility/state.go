package eligibility

// A voter has one state each for its data, its log, and its place in the ensemble. It abstains if
// one of them is wiped, damaged, superseded or outside. While it has taken an offer (recovery.go),
// it votes for that history instead, and it returns to its states if the offer ends.
type state uint8

const (
	trusted  state = iota // nothing suggests that it has lost data
	wiped                 // it is empty, has heard of a history, and abstains
	admitted              // like wiped, but the reports of this election let it vote (decide.go)

	complete
	damaged // its history is incomplete, or it must not start empty

	inside
	superseded // a recovery or an import has replaced its ensemble; a restart forgets that
	outside    // a quorum serves without its current epoch; a restart remembers that
)

type event uint8

const (
	heardOfHistory event = iota // while it may have lost its own
	reportsSuffice
	reportsLacking // also at the start of each election
	enteredEpoch
	synchronised
	foundDamage
	sawSuccessor // a later history is in service
	wasLeftOut
	joinedOffer // it has entered an epoch of an offered history
)

// transitions has all changes of state. Other events leave a state as it is.
var transitions = [...]map[event]state{
	trusted:  {heardOfHistory: admitted},
	admitted: {reportsLacking: wiped, enteredEpoch: trusted},
	wiped:    {reportsSuffice: admitted, enteredEpoch: trusted},

	complete: {foundDamage: damaged},
	damaged:  {synchronised: complete},

	inside:     {sawSuccessor: superseded, wasLeftOut: outside},
	superseded: {joinedOffer: inside, wasLeftOut: outside},
	outside:    {joinedOffer: inside},
}

func (v *Voter) on(e event) {
	for _, s := range []*state{&v.data, &v.log, &v.place} {
		if next, ok := transitions[*s][e]; ok {
			*s = next
		}
	}
}
