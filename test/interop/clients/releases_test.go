package clients

import (
	"archive/zip"
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/conf/zkreleases"
	"zebu/internal/client/fourletter"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

var comparedReleases = flag.String("releases", "3.4.14,3.5.9,3.6.4,3.7.2,3.8.3,3.9.1",
	"the ZooKeeper releases of TestDifferencesByRelease")

// unknownRequests returns the requests that a release does not implement.
func unknownRequests(version string) (ops []proto.OpCode) {
	if fourletter.IsBefore(version, 5, 0) {
		ops = append(ops, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL,
			proto.OpReconfig, proto.OpCheckWatches, proto.OpRemoveWatches)
	}
	if fourletter.IsBefore(version, 6, 0) {
		ops = append(ops, proto.OpMultiRead, proto.OpGetEphemerals, proto.OpGetAllChildrenNumber,
			proto.OpAddWatch, proto.OpSetWatches2)
	}
	if fourletter.IsBefore(version, 7, 0) {
		ops = append(ops, proto.OpWhoAmI)
	}
	return ops
}

// rawPermissions sends each request to nodes that grant one permission each.
func rawPermissions(x *rawRun) {
	owner := x.session()
	if err := owner.Auth("digest", "owner:secret"); err != nil {
		x.fail(err)
	}
	for _, perm := range []int32{0, proto.PermRead, proto.PermWrite, proto.PermCreate, proto.PermDelete, proto.PermAdmin} {
		dir, w := fmt.Sprint("/perm", int(perm)), x.session()
		acl := []proto.ACL{
			{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}},
			{Perms: perm, ID: proto.ID{Scheme: "world", ID: "anyone"}},
		}
		send := func(w *peertest.RawClient, what string, op proto.OpCode, body peertest.Record) {
			x.exchange(w, fmt.Sprintf("%s with permission %d", what, perm), op, body)
		}
		send(w, "watch a missing node", proto.OpExists, &proto.PathWatchRequest{Path: dir, Watch: true})
		send(w, "add a watch", proto.OpAddWatch, &proto.AddWatchRequest{Path: dir + "/p", Mode: 1})
		send(owner, "set up", proto.OpCreate, &proto.CreateRequest{Path: dir, ACL: acl})
		send(owner, "set up", proto.OpCreate, &proto.CreateRequest{Path: dir + "/p", ACL: acl})
		send(w, "events", proto.OpSync, &proto.PathRequest{Path: "/"})
		send(w, "watch", proto.OpExists, &proto.PathWatchRequest{Path: dir, Watch: true})
		send(owner, "set up", proto.OpSetData, &proto.SetDataRequest{Path: dir, Version: -1})
		send(w, "events", proto.OpSync, &proto.PathRequest{Path: "/"})
		send(w, "delete a missing child", proto.OpDelete, &proto.PathVersion{Path: dir + "/none", Version: -1})
		send(w, "create an existing child", proto.OpCreate, &proto.CreateRequest{Path: dir + "/p", ACL: peertest.OpenACL})
		for _, b := range bodies(dir) {
			if b.op != proto.OpSetACL && b.op != proto.OpReconfig {
				send(x.session(), b.op.String(), b.op, b.body)
			}
		}
		send(w, "setACL", proto.OpSetACL, &proto.SetACLRequest{Path: dir, ACL: peertest.OpenACL, Version: -1})
	}
}

// rawSystemNodes reads and writes below /zookeeper.
func rawSystemNodes(x *rawRun) {
	w := x.session()
	x.exchange(w, "list", proto.OpGetChildren, &proto.PathWatchRequest{Path: "/zookeeper"})
	for _, p := range []string{"/zookeeper", "/zookeeper/quota", "/zookeeper/config"} {
		x.exchange(w, "getACL "+p, proto.OpGetACL, &proto.PathRequest{Path: p})
		x.exchange(w, "setData "+p, proto.OpSetData, &proto.SetDataRequest{Path: p, Version: 99})
	}
}

// rawMultiOf34 creates the parent without create2, so that the later requests are comparable.
func rawMultiOf34(x *rawRun) {
	x.exchange(x.session(), "parent", proto.OpCreate, &proto.CreateRequest{Path: "/multi", ACL: peertest.OpenACL})
	rawMulti(x)
}

var anyNumber = regexp.MustCompile(`0x[0-9a-f]+|-?\d+`)

// wordShapes returns the lines of the four-letter commands, with their values reduced to formats.
func wordShapes(t *testing.T, addr string) map[string]string {
	shapes := map[string]string{}
	for word := range strings.FieldsSeq("conf cons crst dirs dump envi gtmk hash isro mntr ruok srvr stat wchc wchp wchs srst") {
		text, _ := peers.FourLetterWord(addr, word)
		for line := range strings.Lines(text) {
			line = anyNumber.ReplaceAllString(strings.TrimSpace(line), "0")
			key, value := line, ""
			if i := strings.IndexAny(line, "\t=:"); i > 0 {
				key, value = line[:i], strings.TrimSpace(line[i+1:])
			}
			if len(value) >= len(shapes[word+": "+key]) { // of the connections, that with a session
				shapes[word+": "+key] = value
			}
		}
	}
	return shapes
}

// exchanges groups recorded lines by request, so that an extra event does not shift the others.
func exchanges(name string, lines []string) map[string]string {
	all, seen := map[string]string{}, map[string]int{}
	for _, line := range lines {
		line = relativeZxid.ReplaceAllString(line, "z")
		what, result, isReply := strings.Cut(line, " => ")
		if !isReply {
			var isEvent bool
			what, result, isEvent = strings.Cut(line, ": event ")
			if isEvent {
				result = "event " + result
			}
		}
		all[fmt.Sprintf("%s: %s #%d", name, what, seen[what])] += result + ";"
		if isReply {
			seen[what]++
		}
	}
	return all
}

// explanations match the differences that each row of [zkreleases.Changes] stands for. A difference
// has the form "case: request #n | ZooKeeper's result | zebu's result".
var explanations = map[string]string{
	"event permissions": `^permissions: events with permission (0|2|4|8|16) .*\| event .* \| xid`,
	"getACL":            `^(permissions: getACL with|auth: its acl to others).*\| .*digest \w+:\S{28}.* \| .*(NOAUTH|:x\})`,
	"delete":            `^permissions: delete .*NONODE.* \| .*NOAUTH`,
	"paths":             `^paths: \w+ "/paths/a\\(x1f|x7f|u009f|uf8ff|ufff0|uffff)b"`,
	"monitoring":        `^mntr: zk_(followers|avg_latency) |^(srvr|stat): Latency`,
	"monitoring of 3.4": `^mntr: zk_fsync_threshold_exceed_count |^dump: `,
	"config node":       `/zookeeper/config #|^(system-nodes: list|reconfig-sasl-whoami: (config|then exists)) |nc=1 pz=0\]; \| .*nc=2 pz=0\];$`,
	"watches":           `^watch-types: ((check|remove) type|what fires)|^set-watches: second |^watch-order: (create|multi) `,
	"order":             `^close-session: watcher |^permissions: getACL with permission (1|16) `,
	"requests":          `^multi: (01|17|18) |^connect: d null password |^create-container-by-op-1: `,
	"handshake":         `^connect: .* no readOnly byte `,
}

var (
	// docs/reference/compatibility.md has these differences from every release.
	everyRelease = regexp.MustCompile(`^envi: (java\.|host\.name)|^\w+: (zk_|Zookeeper |zookeeper\.)version |` +
		`^mntr: \w+_(learner_handler_qp_time_ms|zookeeper_write_per_namespace) `)
	eventZxid = regexp.MustCompile(`(event \d state \d \S* zxid=)z`)
)

// TestDifferencesByRelease fails on a difference from an old release that 'zebu migrate' neither
// preserves nor names.
func TestDifferencesByRelease(t *testing.T) {
	level.NeedLong(t)
	for version := range strings.SplitSeq(*comparedReleases, ",") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			old, err := peers.OldApache(t.Context(), version)
			peertest.RequirePeer(t, err)
			properties := slices.Clone(peertest.Properties)
			var named []*regexp.Regexp
			eventsLackZxid := false
			for _, c := range zkreleases.ChangesAfter(version) {
				eventsLackZxid = eventsLackZxid || c.Name == "watches"
				if c.Name == zkreleases.ExistsChange.Name {
					properties = append(properties, zkreleases.ExistsKey+"=true")
				} else {
					require.Contains(t, explanations, c.Name)
					named = append(named, regexp.MustCompile(explanations[c.Name]))
				}
			}
			theirs, ours := observe(t, old, version, properties), observe(t, peertest.Zebu(t), version, properties)
			for _, key := range sortedKeys(theirs) {
				got, ok := ours[key]
				if eventsLackZxid {
					got = eventZxid.ReplaceAllString(got, "${1}-1")
				}
				difference := key + " | " + theirs[key] + " | " + got
				explains := func(r *regexp.Regexp) bool { return r.MatchString(difference) }
				if (!ok || got != theirs[key]) && !slices.ContainsFunc(named, explains) && !explains(everyRelease) {
					t.Error(difference)
				}
			}
		})
	}
}

// TestFirstReleasesOfSettings looks for each setting's name in the classes of old releases.
func TestFirstReleasesOfSettings(t *testing.T) {
	level.NeedLong(t)
	newest := classText(t, "3.9.7")
	for version := range strings.SplitSeq(*comparedReleases, ",") {
		classes := classText(t, version)
		for _, v := range conf.Default().Values() {
			since, _ := zkreleases.FirstRelease(v.Key)
			// Some names are put together at run time. 'zebu migrate' sets the other two itself.
			if strings.Contains(newest, v.Key) && v.Key != "admin.enableServer" && v.Key != "snapshot.trust.empty" {
				assert.Equal(t, !strings.Contains(classes, v.Key), since.Lacks(version), "%s lacks %s", version, v.Key)
			}
		}
	}
}

func classText(t *testing.T, version string) string {
	dir, err := peers.OldJars(t.Context(), version)
	peertest.RequirePeer(t, err)
	jar := must.Get(zip.OpenReader(filepath.Join(dir, "zookeeper-"+version+".jar")))(t)
	defer jar.Close()
	var text strings.Builder
	for _, f := range jar.File {
		if strings.HasSuffix(f.Name, ".class") {
			text.Write(must.Get(fs.ReadFile(jar, f.Name))(t))
		}
	}
	return text.String()
}

// observe returns the responses of a server to the requests that a release implements, and the
// formats of a leader's four-letter commands.
func observe(t *testing.T, f peers.Factory, version string, properties []string) map[string]string {
	server := peertest.StartServer(t, f, peers.Config{
		Dir:        filepath.Join(t.TempDir(), "server"),
		Extra:      []string{"minSessionTimeout=1000", "maxSessionTimeout=60000", "maxClientCnxns=0"},
		Properties: properties,
	})
	all := map[string]string{}
	cases := []rawCase{{name: "permissions", run: rawPermissions}, {name: "system-nodes", run: rawSystemNodes}}
	for _, c := range append(cases, rawCases()...) {
		// A known difference is one from every release. Old releases hang on unknown opcodes.
		if c.knownDifference != "" || c.name == "unknown-opcodes" {
			continue
		}
		if c.name == "multi" && fourletter.IsBefore(version, 5, 0) {
			c.run = rawMultiOf34
		}
		run := c.run
		c.run = func(x *rawRun) {
			x.skipped = unknownRequests(version)
			run(x)
		}
		for key, result := range exchanges(c.name, runRaw(t, c, server.Addr)) {
			all[key] = result
		}
	}
	server.Kill()

	e := peertest.NewEmptyEnsemble(t, "initLimit=60", "syncLimit=30")
	e.OmitClientAddrs = true
	e.AddServer(f)
	e.AddServer(f)
	e.Start(1, 2)
	leader := e.Member(e.Leader())
	require.NoError(t, peertest.WithSession(leader, func(c *peertest.RawClient) error {
		must.Get(c.MustCall(proto.OpCreate, &proto.CreateRequest{Path: "/e", ACL: peertest.OpenACL, Flags: proto.Ephemeral}))(t)
		must.Get(c.MustCall(proto.OpExists, &proto.PathWatchRequest{Path: "/e", Watch: true}))(t)
		for key, shape := range wordShapes(t, leader.Addr()) {
			all[key] = shape
		}
		return nil
	}))
	return all
}
