package backup

import (
	"context"
	"errors"
	"fmt"

	"zebu/proto"
	"zebu/storage/newensemble"
)

// Seen has upper limits for the epoch and the revision that clients of the old ensemble have seen.
type Seen struct {
	Epoch    proto.Epoch
	Revision int64 // 0 without the etcd API
}

// Seen returns the highest epoch and revision in the backups.
func (d *Dir) Seen() (s Seen) {
	for _, b := range d.Backups {
		s.include(&b.Last)
	}
	return s
}

func (s *Seen) include(p *Position) {
	s.Epoch, s.Revision = max(s.Epoch, p.Epoch), max(s.Revision, p.Revision)
}

// Check returns an error if s is too high, or if the backups show that clients have seen more.
func (s Seen) Check(d *Dir) error {
	switch least := d.Seen(); {
	case s.Epoch < least.Epoch || s.Epoch > newensemble.MaxEpoch:
		return fmt.Errorf("epoch %d: expected at least %d, which the backup has reached, "+
			"and at most %d", s.Epoch, least.Epoch, newensemble.MaxEpoch)
	case s.Revision < least.Revision || s.Revision > newensemble.MaxRevision:
		return fmt.Errorf("revision %d: expected at least %d, which the backup has reached, "+
			"and at most %d", s.Revision, least.Revision, int64(newensemble.MaxRevision))
	}
	return nil
}

// Seen asks the ensemble of the backups in d what its clients may have seen.
func (c *Client) Seen(ctx context.Context, d *Dir) (Seen, error) {
	s, err := c.queryPositions(ctx, d.newest(), false)
	if err != nil {
		return Seen{}, err
	}
	if !s.hasLatestEpoch() {
		return Seen{}, errors.Join(errors.New("the responding servers are not a quorum and have "+
			"no leader, so others may be in a later epoch"), s.failures)
	}
	seen := d.Seen()
	for _, a := range s.answers {
		seen.include(&a.Position)
	}
	seen.Epoch += newensemble.EpochMargin
	if seen.Revision > 0 {
		seen.Revision += newensemble.RevisionMargin
	}
	return seen, nil
}
