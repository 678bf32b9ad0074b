package memberinfo

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"zebu/internal/text/terminal"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
)

// Advise puts the result of [recovery.Next] into words. A line with a command begins with the
// address of the server on which to run it, and ends with the command.
func Advise(servers []Seen) (lines []string) {
	reports, byAddress := decodeAll(servers)
	if line := laterRecovery(reports, byAddress); line != "" {
		return []string{line}
	}
	steps := recovery.Next(reports)
	if len(steps) == 1 && steps[0].Action == recovery.AcceptLoss {
		lines = startVoters(byAddress[steps[0].On.Address], reports)
	}
	waits := func(r recovery.Report) bool { return r.MissingConsent != "" }
	if waiting := slices.IndexFunc(reports, waits); waiting >= 0 && len(steps) == 1 {
		r := reports[waiting]
		lines = []string{r.Address + " cannot lead: " + terminal.Line(r.MissingConsent)}
		if recovery.HasRemedy(r.MissingConsent) {
			return lines
		}
	} else if len(steps) == 1 && steps[0].Action >= recovery.AcceptLoss {
		lines = append(lines, editLines(steps[0].On, reports, byAddress, len(lines) == 0)...)
	}
	for _, r := range reports {
		switch {
		case len(steps) == 0 || steps[0].Action == recovery.Wait:
		case r.Standing == recovery.Unknown:
			lines = append(lines, r.Address+" does not report its data, and may have more")
		case len(steps) == 1 && r.MayHaveDiverged(steps[0].Keeps):
			lines = append(lines, byAddress[r.Address].describe()+" has a lower zxid but a later "+
				"write than "+byAddress[steps[0].Keeps.Address].describe()+". The histories may "+
				"have diverged; see docs/reference/recovery.md#file-level-restores")
		}
	}
	if len(steps) > 1 {
		lines = append(lines, "the histories have diverged, and each may have acknowledged "+
			"writes that the others are missing. Choose one; see "+
			"docs/recovery.md#a-diverged-member-refuses-to-join")
	}
	for _, step := range steps {
		on := byAddress[step.On.Address]
		why := " has the most data. If no other server can be repaired"
		switch {
		case len(steps) > 1:
			why = ": to keep the data of " + byAddress[step.Keeps.Address].describe()
		case step.Action == recovery.Wait:
			why = " and the other running servers need no recovery. If they elect no leader"
		case step.Action == recovery.Alone:
			why = " has the highest zxid. If the quorum is permanently lost"
		case step.On.Has.Zxid <= 0 && step.On.Standing != recovery.Damaged:
			why = " has no data, and no other server has any. Check the volumes, or use 'zebu " +
				"restore'. For a first start with db.autocreate=false, create the file " +
				"initialize in each dataDir (or dataLogDir), and restart. To continue without data"
		}
		lines = append(lines, on.Address+why+", "+terminal.Line(on.instruction(step)))
	}
	return append(mountVolumes(servers), lines...)
}

// mountVolumes returns a line for each server that lacks its logs, unless it can resync.
func mountVolumes(servers []Seen) (lines []string) {
	hasLeader := slices.ContainsFunc(servers, func(s Seen) bool { return s.Serves })
	for _, s := range servers {
		if !hasLeader && s.Remains != nil && s.Remains.LacksLogs {
			lines = append(lines, s.Address+" has no transaction logs. First mount the volume "+
				"of its dataLogDir, and restart it: that loses nothing")
		}
	}
	return lines
}

// laterRecovery returns the advice if a member knows of a later history that no running server has.
// Any other step would continue the replaced history.
func laterRecovery(reports []recovery.Report, byAddress map[string]Seen) string {
	for _, r := range reports {
		by := cmp.Or(byAddress[r.Address].Remains, &RecoveryReport{}).SupersededBy
		if by != nil && !slices.ContainsFunc(reports, func(o recovery.Report) bool {
			return o.ID == *by || o.Has.Origin.Epoch() > r.Accepted
		}) {
			return fmt.Sprintf("server %d has the data of a later recovery or import, but there is "+
				"no report from it. Start server %[1]d if it is stopped, and add it to --server. "+
				"Only if it is permanently lost, restart %s, and ask again", *by, r.Address)
		}
	}
	return ""
}

// startVoters returns a line for each voter of the server s that has not reported.
func startVoters(s Seen, reports []recovery.Report) (lines []string) {
	unheard := quorum.NewSet(cmp.Or(s.Remains, &RecoveryReport{}).VoterIDs...)
	for _, r := range reports {
		if r.ID < 0 { // it may be any of them
			unheard.Clear()
		}
		unheard.Remove(r.ID)
	}
	for _, id := range unheard.IDs() {
		lines = append(lines, fmt.Sprintf("there is no report from server %d, and the election may "+
			"be waiting only for it. Start server %[1]d first if it is stopped", id))
	}
	return lines
}

// editLines returns the advice about static server lines, if there is any. The member with the most
// data knows the last voters best.
func editLines(
	newest recovery.Report, reports []recovery.Report, byAddress map[string]Seen, allReport bool,
) []string {
	var c recovery.Census
	var configs []*quorum.Config
	mayGrow := false
	for _, r := range append([]recovery.Report{newest}, reports...) {
		if m := byAddress[r.Address].Remains; m != nil && m.Standing != recovery.Unknown {
			configs = append(configs, m.lines())
			if c.Last.Len() == 0 {
				c.Last, c.IsGuess = quorum.NewSet(m.LastVoters...), m.LastAreGuess
			}
		}
		c.Add(r.ID, r.Standing == recovery.Intact && r.Has.Origin == newest.Has.Origin, r.Has.Zxid)
		mayGrow = mayGrow || r.MayBeNew
	}
	for _, config := range configs {
		if advice := c.Advice(config); advice != "" {
			return []string{advice}
		}
	}
	if mayGrow && allReport && c.Last.Len() == 0 && !c.IntactLag() { // as with reconfigEnabled
		return []string{"if you have just added servers, stop them, and restart the old ones " +
			"with their old server lines. If the added servers have never served, that loses no " +
			"data; see docs/reference/recovery.md#growing-a-static-ensemble"}
	}
	return nil
}

// decodeAll returns the reports. Servers whose id is unknown get a negative one.
func decodeAll(servers []Seen) (reports []recovery.Report, byAddress map[string]Seen) {
	byAddress = map[string]Seen{}
	for i, s := range servers {
		r := s.Report()
		if r.ID == proto.NoServer {
			r.ID = proto.ServerID(-1 - i)
		}
		reports, byAddress[r.Address] = append(reports, r), s
	}
	return reports, byAddress
}

// describe returns the server's address, ensemble, size of data, and time of the last write.
func (s Seen) describe() string {
	m, size, written := cmp.Or(s.Remains, &RecoveryReport{}), "size unknown", "unknown"
	if m.Znodes > 0 {
		size = fmt.Sprintf("%d znodes, %d etcd keys", m.Znodes, m.Keys)
	}
	if m.Ensemble != "" {
		size = "ensemble " + terminal.Line(m.Ensemble) + ", " + size
	}
	if m.LastWrite > 0 {
		written = time.UnixMilli(int64(m.LastWrite)).UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("%s (%s, last write %s)", s.Address, size, written)
}

func (s Seen) instruction(step recovery.Step) string {
	const acceptLoss = "zebu recover --accept-loss"
	args := strings.TrimPrefix(cmp.Or(s.Remains, &RecoveryReport{}).Command, acceptLoss)
	stop, command := "that server", "zebu recover"+args
	switch {
	case step.Action == recovery.Wait:
		return "check the server lines, and the network between the servers"
	case step.Action == recovery.Restart:
		return "restart that server"
	case step.Action == recovery.Rejoin:
		stop, command = s.Address, "zebu rejoin"+args
	case step.Action == recovery.AcceptLoss:
		command = acceptLoss + args
	case step.RepairsFirst() && !step.On.Legacy:
		command = acceptLoss + args + " && " + command
	}
	if step.StopAll {
		return "stop all servers, run this there, and start only that one: " + command
	}
	return "stop " + stop + ", run this there, and start it: " + command
}
