package doctor

import (
	"context"
	"errors"
	"math"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/proto/adminaction"
)

const (
	treeRequests = 16        // requests in flight while the tree is read
	largeReply   = 512 << 10 // half of the default of jute.maxbuffer
)

var (
	largeData = rule{Warning, "nodes",
		"Split the data, or store it elsewhere. Writes and reads fail " +
			"above jute.maxbuffer, which is 1 MiB by default."}
	manyChildren = rule{Warning, "nodes",
		"Delete old children, or spread them over several parents. " +
			"Java clients cannot list more than jute.maxbuffer, which is 1 MiB by default."}
	fewSequenceNumbersLeft = rule{Warning, "limits",
		"When they run out, locks and queues fail. Delete the node while its clients are " +
			"stopped. See docs/reference/recipes.md#sequence-number-exhaustion."}
	fewVersionsLeft = rule{Warning, "limits",
		"The version turns negative at 2^31, and wraps around at 2^32. If applications rely on " +
			"its order, delete and recreate the node. See " +
			"docs/reference/recipes.md#version-overflow."}
	unknownScheme = rule{Warning, "migration",
		"zebu cannot load an authentication provider that is " +
			"written in Java. Change these ACLs to digest, ip, sasl or x509 before you migrate."}
	kafkaHint = "On the KRaft controllers, set zookeeper.max.in.flight.requests (default 10) to " +
		"at least 3 + 2 per partition of the largest topic that you will create. Otherwise the " +
		"brokers can miss a topic that is created while the ensemble's leader fails. See " +
		"docs/kafka.md."
	kafkaMigrating = rule{Warning, "kafka", kafkaHint}
	kafkaFound     = rule{Note, "kafka", kafkaHint}
)

// tree is the result of reading the nodes.
type tree struct {
	nodes      int
	forbidden  int  // nodes whose ACL denies reading
	incomplete bool // there are more than MaxNodes nodes
	findings   findings
	kafkaRoots []string // chroots of Kafka clusters
	migrations []string // parents of nodes with the name "migration"

	largest     string // the node with the most data
	largestSize int

	clickHouse    string // the first node of ClickHouse, or ""
	hasKeeperPath bool
	hasMarker     bool // an ACL has the marker for inheritance
}

type node struct {
	path      string
	stat      proto.Stat
	children  []string
	acl       []proto.ACL
	forbidden bool
	guards    guards
}

// readTree reads the tree level by level. After an error it also returns what it has read.
func (c *Collector) readTree(ctx context.Context, addr string) (*tree, error) {
	session, err := c.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer c.close(ctx, session)
	t := &tree{}
	allowed := c.MaxNodes - 1
	type pending struct {
		path   string
		guards guards
	}
	for queue := []pending{{path: "/"}}; len(queue) > 0; {
		batch := make([]node, min(len(queue), treeRequests))
		var group errgroup.Group
		for i := range batch {
			batch[i].path, batch[i].guards = queue[i].path, queue[i].guards
			group.Go(func() error { return c.readNode(ctx, session, &batch[i]) })
		}
		if err := group.Wait(); err != nil {
			return t, err
		}
		queue = queue[len(batch):]
		for _, n := range batch {
			t.add(n)
			below := t.checkAccess(&n)
			take := min(allowed, len(n.children))
			t.incomplete = t.incomplete || take < len(n.children)
			allowed -= take
			for _, name := range n.children[:take] {
				queue = append(queue, pending{client.Join(n.path, name), below})
			}
		}
		c.Progress(t.nodes)
	}
	return t, nil
}

// readNode reads everything except the data.
func (c *Collector) readNode(ctx context.Context, session *client.Client, n *node) (err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	n.acl, n.stat, err = session.ACL(ctx, n.path)
	if err == nil && n.stat.NumChildren > 0 {
		n.children, _, err = session.Children(ctx, n.path, false)
		slices.Sort(n.children)
	}
	n.forbidden = errors.Is(err, proto.ErrNoAuth)
	if n.forbidden || errors.Is(err, proto.ErrNoNode) {
		return nil
	}
	return err
}

func (t *tree) add(n node) {
	t.nodes++
	if n.forbidden {
		t.forbidden++
	}
	if size := int(n.stat.DataLength); size > t.largestSize {
		t.largest, t.largestSize = n.path, size
	}
	if n.stat.DataLength > largeReply {
		t.findings.add(largeData, "%s has %d KiB of data", n.path, n.stat.DataLength>>10)
	}
	listSize := 0
	for _, name := range n.children {
		listSize += 4 + len(name)
	}
	if listSize > largeReply {
		t.findings.add(manyChildren, "%s has %d children, whose list takes %d KiB",
			n.path, len(n.children), listSize>>10)
	}
	t.findings.checkCounters(&n)
	for _, entry := range n.acl {
		known := []string{"world", "digest", "ip", "sasl", "x509"}
		if !slices.Contains(known, entry.ID.Scheme) && n.path != adminaction.Path {
			t.findings.add(unknownScheme, "the ACL of %s has the scheme %s", n.path,
				entry.ID.Scheme)
		}
	}
	if t.clickHouse == "" && isClickHouse(&n) {
		t.clickHouse = n.path
	}
	t.hasMarker = t.hasMarker || proto.Inherits(n.acl)
	t.hasKeeperPath = t.hasKeeperPath || n.path == proto.KeeperPath
	if slices.Contains(n.children, "migration") {
		t.migrations = append(t.migrations, n.path)
	}
	if strings.HasSuffix(n.path, "/brokers") &&
		slices.Contains(n.children, "ids") && slices.Contains(n.children, "topics") {
		t.kafkaRoots = append(t.kafkaRoots, path.Dir(n.path))
	}
}

func (all *findings) checkCounters(n *node) {
	// The cversion that clients see counts creations and deletions, and overflows halfway.
	created := int64(uint32(n.stat.Cversion)+uint32(n.stat.NumChildren)) / 2
	if nearLimit(created, math.MaxInt32) {
		all.add(fewSequenceNumbersLeft, "%s has used %d%% of its sequence numbers; %d are left",
			n.path, created*100/math.MaxInt32, math.MaxInt32-created)
	}
	isConfig := n.path == proto.ConfigPath // the server gives it the version -1
	if !isConfig && nearLimit(int64(uint32(n.stat.Version)), math.MaxInt32) {
		all.add(fewVersionsLeft, "%s is at version %d", n.path, n.stat.Version)
	}
}

func (all *findings) checkKafka(t *tree) {
	for _, root := range t.kafkaRoots {
		if slices.Contains(t.migrations, root) {
			all.add(kafkaMigrating, "the Kafka cluster at %s has begun its migration to KRaft",
				root)
		} else {
			all.add(kafkaFound, "the Kafka cluster at %s needs a setting when it migrates to KRaft",
				root)
		}
	}
}
