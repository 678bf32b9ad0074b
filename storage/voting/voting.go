// Package voting stores a member's [replica.VotingRecord] in its data directory.
//
// The file has the voters with which the member last served, or a note that it has seen no commit
// yet. A second line has the holders of its history, if they differ. The file is blank on a new
// member, so its absence shows that files were lost, or that another program wrote the directory.
package voting

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
)

// The file has one of these lines, or [replica.VotingRecord].LastVoters. Holders may follow on a
// second line. Release 0.5.0 reads both lines as one set of voters.
const (
	awaitsHistory = "unknown: this server was empty, and waits for a leader's state"
	standalone    = "standalone"
	outside       = "stays outside with the data of epoch %d"
)

// Load reads the state of the member id, whose history ends at last.
func Load(store *storage.Store, id proto.ServerID, last proto.Zxid) (replica.VotingRecord, error) {
	v, err := loadVoters(store, id, last)
	if err != nil {
		return v, err
	}
	v.Lineage, err = Lineage(store, last)
	if _, isCorrupt := storage.CorruptionReason(err); isCorrupt {
		v.Lineage, err = corrupt, nil
	}
	return v, err
}

// corrupt stands for a lineage whose file is corrupt. The file stays until a leader's lineage
// replaces it, so that each startup finds the damage again.
const corrupt = "corrupt"

// Lineage reads the lineage of the history that ends at last. It is "" if another program or a
// standalone server has continued that history.
func Lineage(store *storage.Store, last proto.Zxid) (string, error) {
	if line, err := store.Voters(); err != nil || line == standalone {
		return "", err
	}
	current, _ := store.CurrentEpoch() // without that file, the last zxid has the epoch
	return store.Lineage(max(current, last.Epoch()))
}

// OtherVoters returns the voters that have last written a directory, unless its own server was the
// only one. Then, and if they are unknown, it returns "".
func OtherVoters(store *storage.Store) (string, error) {
	v, err := Load(store, 0, 0)
	self, isKnown := ownID(store)
	for _, rule := range quorum.ParseLineage(v.Lineage) {
		if len(rule.Voters) > 1 || (isKnown && !slices.Contains(rule.Voters, self)) {
			return rule.String(), err
		}
	}
	if voters := quorum.ParseIDs(v.LastVoters); voters.Len() > 1 {
		return voters.String(), err
	}
	return "", err
}

// ownID reads the file myid, which a standalone server does not need.
func ownID(store *storage.Store) (id proto.ServerID, ok bool) {
	dir, _ := store.Dirs()
	f, err := store.FS().Open(filepath.Join(dir, "..", "myid"))
	if err != nil {
		return 0, false
	}
	defer f.Close()
	_, err = fmt.Fscan(f, &id)
	return id, err == nil
}

func loadVoters(
	store *storage.Store, id proto.ServerID, last proto.Zxid,
) (replica.VotingRecord, error) {
	line, err := store.Voters()
	if err != nil {
		return replica.VotingRecord{}, err
	}
	var outsideIn proto.Epoch
	_, _ = fmt.Sscanf(line, outside, &outsideIn) // it stays 0 for any other line
	switch {
	case outsideIn != 0:
		// The file is out of date if the history has been removed, replaced or continued since.
		current, _ := store.CurrentEpoch() // without that file, the last zxid has the epoch
		if last <= 0 || max(current, last.Epoch()) != outsideIn {
			outsideIn = 0
		}
		return replica.VotingRecord{OutsideIn: outsideIn}, nil
	case line == awaitsHistory:
		// The file is out of date if the server has entered an epoch since.
		current, err := store.CurrentEpoch()
		return replica.VotingRecord{AwaitsHistory: err != nil || current == 0}, nil
	case replica.VotingRecord{LastVoters: line}.HasMarker():
		return replica.VotingRecord{LastVoters: line}, nil
	case line == standalone, line == "" && last > 0 && !wasMember(store):
		return replica.VotingRecord{LastVoters: quorum.FormatIDs(id)}, nil
	case line == "":
		dir, _ := store.Dirs()
		names, err := store.FS().ReadDir(dir)
		return replica.VotingRecord{Missing: !slices.Contains(names, filenames.Voters)}, err
	}
	voters, holders, _ := strings.Cut(line, "\n")
	return replica.VotingRecord{LastVoters: validIDs(voters), Holders: validIDs(holders)}, nil
}

func validIDs(line string) string { return quorum.FormatIDs(quorum.ParseIDs(line).IDs()...) }

// Save stores the state of a member durably.
func Save(store *storage.Store, v replica.VotingRecord) error {
	if err := SaveLineage(store, v); err != nil {
		return err
	}
	if v.OutsideIn != 0 {
		return store.SetVoters(fmt.Sprintf(outside, v.OutsideIn))
	}
	if v.AwaitsHistory {
		return store.SetVoters(awaitsHistory)
	}
	return store.SetVoters(strings.TrimSpace(v.LastVoters + "\n" + v.Holders))
}

// SaveLineage is the part of [Save] that stores the lineage. It writes only a changed one.
func SaveLineage(store *storage.Store, v replica.VotingRecord) error {
	if v.Lineage == corrupt {
		return nil
	}
	return store.SetLineage(v.Lineage)
}

// SetStandalone records that a standalone server continues the history. It writes nothing into the
// directory of a server that has never been a member.
func SetStandalone(store *storage.Store) error {
	line, err := store.Voters()
	switch {
	case err != nil:
		return err
	case line == standalone, line == "" && !wasMember(store):
		return nil
	}
	return store.SetVoters(standalone)
}

func wasMember(store *storage.Store) bool {
	_, err := store.AcceptedEpoch()
	return !errors.Is(err, fs.ErrNotExist)
}
