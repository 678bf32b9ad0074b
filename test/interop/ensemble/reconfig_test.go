package ensemble

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestMixedReconfiguration changes the members of ensembles of zebu and Apache ZooKeeper. An
// observer joins and becomes a participant. Then a follower is removed, and finally the leader.
// After each step, all members must have the same configuration in the tree and on disk. At the
// end, zebu and ZooKeeper must start with each other's files.
func TestMixedReconfiguration(t *testing.T) {
	t.Parallel()
	ensembles := []struct {
		kinds  []string // the last one leads
		joiner string
	}{
		{[]string{"zebu", "zebu", "zebu"}, "zebu"},
		{[]string{"3.9", "zebu", "zebu"}, "3.9"},
		{[]string{"zebu", "3.9", "3.9"}, "zebu"},
		{[]string{"zebu", "3.8", "zebu"}, "zebu"},
		{[]string{"3.8", "zebu", "3.8"}, "3.9"},
	}
	for _, c := range level.Cases(ensembles, 1) {
		t.Run(strings.Join(c.kinds, "_")+"_and_"+c.joiner, func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, c.kinds...)
			e.KeepConfig = true
			e.Lines = append(e.Lines, "reconfigEnabled=true")
			e.StartWithLeader(3)
			reconfigure(t, e, c.joiner)
		})
	}
}

func reconfigure(t *testing.T, e *peertest.Ensemble, joiner string) {
	t.Helper()
	atLeader, atFollower := connectAsSuper(t, e.Member(3)), connectAsSuper(t, e.Member(2))
	awaitSameConfig(e, 1, 2, 3)
	peertest.CreateNodes(t, []*peertest.Client{atFollower}, "/before", 150)

	four := e.Add(joiner + "+o")
	e.Start(4)
	reconfig(atFollower, []string{"server.4=" + four.ServerLine()}, nil)
	awaitSameConfig(e, 1, 2, 3, 4)
	mode := four.Mode()
	assert.Equal(t, "observer", mode)
	peertest.CreateNodes(t, []*peertest.Client{atLeader, connectAsSuper(t, four)}, "/observed", 150)

	four.Observer = false
	reconfig(atLeader, []string{"server.4=" + four.ServerLine()}, nil)
	awaitSameConfig(e, 1, 2, 3, 4)
	e.AwaitMode(4, "follower")
	peertest.CreateNodes(t, []*peertest.Client{atLeader, connectAsSuper(t, four)}, "/joined", 150)
	e.RequireSameData()

	replaceMembers(atFollower, e.Member(2), e.Member(3), four)
	awaitSameConfig(e, 2, 3, 4)
	e.Stop(1)
	peertest.CreateNodes(t, []*peertest.Client{atFollower, connectAsSuper(t, four)}, "/removed", 150)

	reconfig(atFollower, nil, []string{"3"})
	awaitSameConfig(e, 2, 4)
	e.Stop(3)
	peertest.CreateNodes(t, []*peertest.Client{atFollower, connectAsSuper(t, four)}, "/resigned", 150)
	e.RequireSameData()
	assert.False(t, atFollower.Expired(), "the session was lost")

	for range 2 { // the second time with each other's files
		e.Stop(2)
		e.Stop(4)
		e.Launch(2, 4)
		e.AwaitServing(2, 4)
		awaitSameConfig(e, 2, 4)
		atFollower.MustSync()
		e.RequireSameData()
		e.Member(2).Factory, e.Member(4).Factory = e.Member(4).Factory, e.Member(2).Factory
	}
}

// connectAsSuper returns a client that may change the configuration.
func connectAsSuper(t *testing.T, m *peertest.Member) *peertest.Client {
	t.Helper()
	c := peertest.Connect(t, 30*time.Second, m.Addr())
	require.NoError(t, c.AddAuth("digest", []byte("super:test")))
	return c
}

// reconfig adds and removes members. It ignores a closed connection, because a server may close it
// when the leader changes.
func reconfig(c *peertest.Client, joining, leaving []string) {
	c.T.Helper()
	c.T.Logf("%s reconfig +%v -%v", time.Now().UTC().Format(peertest.LogTimeFormat), joining, leaving)
	if _, err := c.IncrementalReconfig(joining, leaving, -1); err != nil && !errors.Is(err, zk.ErrConnectionClosed) {
		c.T.Fatalf("reconfig +%v -%v: %v, want nil or a closed connection", joining, leaving, err)
	}
}

// replaceMembers sets the complete list of members.
func replaceMembers(c *peertest.Client, members ...*peertest.Member) {
	c.T.Helper()
	var all []string
	for _, m := range members {
		all = append(all, fmt.Sprintf("server.%d=%s", m.ID, m.ServerLine()))
	}
	c.T.Logf("%s reconfig %v", time.Now().UTC().Format(peertest.LogTimeFormat), all)
	if _, err := c.Reconfig(all, -1); err != nil && !errors.Is(err, zk.ErrConnectionClosed) {
		c.T.Fatalf("reconfig %v: %v, want nil or a closed connection", all, err)
	}
}

// awaitSameConfig waits until the given members have the same configuration, in the tree and in
// their files. It must contain exactly these members.
func awaitSameConfig(e *peertest.Ensemble, ids ...int) {
	e.T.Helper()
	wait.NoError(e.T, "a common configuration", func() error {
		want := ""
		for _, id := range ids {
			text, err := configInTree(e, id)
			if err != nil {
				return err
			}
			if want == "" {
				want = text
			}
			file, err := configFile(e.Member(id))
			if err != nil {
				return err
			}
			if text != want || file != want {
				return fmt.Errorf("member %v has\n%s\nand in its file\n%s\nwant\n%s", e.Member(id), text, file, want)
			}
		}
		c, err := quorum.ParseConfig(want)
		require.NoError(e.T, err)
		for _, id := range ids {
			if m := c.Member(proto.ServerID(id)); m == nil || m.Observer != e.Member(id).Observer {
				return fmt.Errorf("member %d is missing or has another role in\n%s", id, want)
			}
		}
		if len(c.Members) != len(ids) {
			return fmt.Errorf("too many members in\n%s", want)
		}
		return nil
	})
	e.T.Logf("%s same configuration", time.Now().UTC().Format(peertest.LogTimeFormat))
}

// configInTree returns the configuration in a member's tree.
func configInTree(e *peertest.Ensemble, id int) (string, error) {
	var r proto.GetDataResponse
	err := peertest.WithSession(e.Member(id), func(w *peertest.RawClient) error {
		b, err := w.MustCall(proto.OpGetData, &proto.PathWatchRequest{Path: "/zookeeper/config"})
		if err != nil {
			return err
		}
		d := proto.NewDecoder(b)
		r.Decode(&d)
		return d.Err()
	})
	return string(r.Data), err
}

// configFile returns the configuration in the file to which a member's zoo.cfg refers.
func configFile(m *peertest.Member) (string, error) {
	b, err := os.ReadFile(filepath.Join(m.Dir, "zoo.cfg"))
	if err != nil {
		return "", err
	}
	name := peertest.Field(string(b), "dynamicConfigFile=")
	text, err := os.ReadFile(name)
	if err != nil {
		return "", fmt.Errorf("the dynamic configuration of %v: %w; zoo.cfg is\n%s", m, err, b)
	}
	for _, stale := range []string{"server.", "clientPort"} {
		if strings.Contains("\n"+string(b), "\n"+stale) {
			return "", fmt.Errorf("zoo.cfg of %v still has %s\n%s", m, stale, b)
		}
	}
	if _, err := os.Stat(filepath.Join(m.Dir, "zoo.cfg.dynamic.next")); err == nil {
		return "", fmt.Errorf("%v still has a proposed configuration", m)
	}
	return strings.TrimRight(string(text), "\n") + "\nversion=" + name[strings.LastIndex(name, ".")+1:], nil
}
