package replicastore

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/powercut"
)

func TestNewMemberSetsAsideOnlyTheSessionsOfAStandaloneServer(t *testing.T) {
	loseKeys := func(s *server) {
		s.purge()
		s.remove("etcd")
	}
	writeFirstEpoch := func(s *server) {
		require.NoError(s, os.WriteFile(s.path("acceptedEpoch"), []byte("0"), 0o600))
	}
	for name, c := range map[string]struct {
		steps      string
		offBefore  bool // the etcd API
		offNow     bool
		then       func(*server)
		isSetAside bool
	}{
		"sessions":                     {steps: "session session", isSetAside: true},
		"in a snapshot":                {steps: "session snapshot session", then: (*server).purge, isSetAside: true},
		"without etcd":                 {steps: "session", offBefore: true, offNow: true, isSetAside: true},
		"etcd turned on":               {steps: "session", offBefore: true, isSetAside: true},
		"etcd turned off":              {steps: "session", offNow: true, isSetAside: true},
		"a znode":                      {steps: "session znode"},
		"the ACL of the configuration": {steps: "session acl"},
		"a key":                        {steps: "a snapshot session"},
		"a key, with etcd off":         {steps: "a snapshot session", offNow: true},
		"no logs, with etcd off":       {steps: "a snapshot session snapshot", offNow: true, then: (*server).purge},
		"lost keys":                    {steps: "a snapshot session snapshot", then: loseKeys},
		"a member's sessions":          {steps: "epoch session"},
		"the only member":              {steps: "session", then: func(s *server) { s.alone = true }},
		"ZooKeeper has waited there":   {steps: "session", then: writeFirstEpoch, isSetAside: true},
		"a child of the configuration": {steps: "session child"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newServer(t, false)
			s.etcdOff = c.offBefore
			s.run(strings.Fields(c.steps)...)
			s.member, s.etcdOff = true, c.offNow
			if c.then != nil {
				c.then(s)
			}
			for range 2 {
				require.NoError(t, s.recover())
				assert.Equal(t, c.isSetAside, s.r.Replica.Applied() == 0)
				assert.Equal(t, name == "lost keys", verdict(s.r, nil) != "" || s.r.Disk.Lost)
				s.stop()
			}
			assert.Equal(t, c.isSetAside, s.files("replaced.txns.*") != nil, "the old logs")
		})
	}
}

func TestPowerCutWhileATrialIsSetAside(t *testing.T) {
	t.Parallel()
	s := newServer(t, false)
	s.run("session", "snapshot", "session")
	s.member = true
	c := powercut.Command{Dir: s.dataDir, Scratch: scratchFiles, Quick: !level.Long()}
	hasRun, states := false, 0
	c.Run = func(func(string)) error {
		if hasRun {
			return errors.New("only one run is needed")
		}
		hasRun = true
		err := s.recover()
		if err == nil {
			s.abandon()
		}
		return err
	}
	c.Check = func(powercut.State) {
		states++
		if !level.Long() && states%16 != 0 {
			return
		}
		err := s.recover()
		require.Empty(t, verdict(s.r, err))
		defer s.stop()
		require.Zero(t, s.r.Replica.Applied())
	}
	powercut.Sweep(t, c)
}
