package fault

import (
	"context"
	"fmt"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/test/harness/peertest"
)

// The survivor is a session with an ephemeral node that must outlast all faults. Its timeout is
// longer than any test, so it needs no connection, and only closing it removes the node.
const (
	survivorTimeout = time.Hour
	survivorPath    = ephemeralDir + "/survivor"
)

func (s *chaosRun) openSurvivor() {
	s.await("a session that outlasts the faults", func(context.Context) error {
		c, err := peertest.ConnectRaw(s.Members[0].Addr(), survivorTimeout)
		if err != nil {
			return err
		}
		defer c.Close()
		s.survivor = resumeRequest(c)
		s.survivor.Timeout = c.ConnectResponse.Timeout
		_, err = c.Create(survivorPath, "", proto.Ephemeral, peertest.OpenACL)
		return err
	})
}

// verifySurvivor checks that all members have the survivor's node, with the same stat.
func (s *chaosRun) verifySurvivor() {
	stats := make([]proto.Stat, len(s.Members))
	for i, m := range s.Members {
		s.await("the survivor's ephemeral node", func(context.Context) error {
			return peertest.WithSession(m, func(c *peertest.RawClient) error {
				body, err := c.MustCall(proto.OpExists, &proto.PathWatchRequest{Path: survivorPath})
				d := proto.NewDecoder(body)
				stats[i].Decode(&d)
				return err
			})
		})
		assert.NoError(s.T, checkOwner(stats[i], s.survivor.SessionID), "member %d", m.ID)
		assert.Equal(s.T, stats[0], stats[i], "%s at members 1 and %d", survivorPath, m.ID)
	}
}

func (s *chaosRun) closeSurvivor() {
	s.await("the end of the survivor", func(context.Context) error {
		c, err := peertest.ConnectRawWithin(s.Members[0].Addr(), &s.survivor, healLimit/8)
		if err != nil {
			return err
		}
		defer c.Close()
		if c.ConnectResponse.Timeout != 0 { // otherwise an earlier attempt has closed it
			_, err = c.MustCall(proto.OpCloseSession, nil)
		}
		return err
	})
}

func checkOwner(ephemeral proto.Stat, want proto.SessionID) error {
	if got := ephemeral.EphemeralOwner; got != want {
		return fmt.Errorf("got an ephemeral node of %v, want one of %v", got, want)
	}
	return nil
}
