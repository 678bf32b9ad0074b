package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/doctor"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/filenames"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/level"
)

var undo = Options{Undo: true}

func TestReplaceAndUndo(t *testing.T) {
	m := newSimulated(t)
	m.process.Define = append(m.process.Define,
		"zookeeper.DigestAuthenticationProvider.superDigest=super:SECRET", "forJaas=SECRET")
	out := m.migrate(t.Context(), Options{DryRun: true})
	if strings.Contains(out, "SECRET") || !strings.Contains(out, "Verdict:   ready") {
		t.Errorf("got this plan, want a verdict and no secret:\n%s", out)
	}
	m.requireOnly(zooKeeper)

	m.expect(Options{}, "on the host of 127.0.0.3:", "the AdminServer, which is off")
	m.requireOnly(zebu)
	c, err := conf.Load(conf.Options{File: m.process.config, Env: os.Getenv})
	if err != nil || c.Limits.MaxBuffer != 4000000 || c.Admin.Enabled {
		t.Errorf("got %v and these options, want ZooKeeper's and no AdminServer:\n%s",
			err, m.read("/zoo.cfg.options"))
	}
	m.start(oldUnit) // as an upgrade of its package does
	m.expect(Options{}, "zebu is serving as follower")

	m.expect(undo, "ZooKeeper is serving")
	m.expect(undo, "nothing to undo")
	m.requireOnly(zooKeeper)
	copies, _ := filepath.Glob(m.root + "/copies/*/dataDir/version-2/acceptedEpoch")
	if len(copies) != 1 {
		t.Errorf("got the copies %v, want one", copies)
	}
}

var errKilled = errors.New("killed")

// kill runs the command, and ends it at a point. It returns false if there is no such point.
func (m *simulated) kill(point int, o Options) (wasKilled bool) {
	m.atChange = func() {
		point--
		if point == -1 {
			panic(errKilled)
		}
	}
	defer func() {
		m.atChange = func() {}
		wasKilled = point < 0
		if wasKilled {
			recover()
		}
	}()
	m.migrate(m.Context(), o)
	return false
}

func TestKilledAtEachStep(t *testing.T) {
	level.NeedAll(t)
	for variant := range 8 {
		killed, next := Options{Undo: variant&1 != 0}, Options{Undo: variant&2 != 0}
		reboots := variant&4 != 0
		name := fmt.Sprintf("undo=%v,reboot=%v,undo=%v", killed.Undo, reboots, next.Undo)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for point := 0; ; point++ {
				m := newSimulated(t)
				if killed.Undo {
					m.expect(Options{}, "zebu is serving")
				}
				if !m.kill(point, killed) {
					if point < 8 {
						t.Errorf("the command has %d points, want 8 or more", point)
					}
					return
				}
				t.Log("killed at point", point)
				if reboots {
					m.reboot()
				}
				if next.Undo {
					m.expect(next, "ZooKeeper is serving")
					m.requireOnly(zooKeeper)
				} else {
					m.expect(next, "zebu is serving")
					m.requireOnly(zebu)
				}
			}
		})
	}
}

func TestFailureRestoresPreviousServer(t *testing.T) {
	m := newSimulated(t)
	for _, broken := range []string{"cp", zebu} {
		m.broken = map[string]bool{broken: true}
		m.expect(Options{}, "Failed: ", "ZooKeeper is serving again")
		m.requireOnly(zooKeeper)
	}

	clear(m.broken)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	m.atChange = func() {
		if m.runs(zebu) {
			interrupt()
		}
	}
	m.migrate(ctx, Options{})
	m.requireOnly(zooKeeper)

	m.expect(Options{}, "zebu is serving")
	os.RemoveAll(m.root + "/copies")
	m.broken[zooKeeper], m.broken["cp"] = true, true
	m.expect(undo, "zebu is serving again")
	m.requireOnly(zebu)
}

func TestRefusals(t *testing.T) {
	setting := func(line string) func(*simulated) {
		return func(m *simulated) { m.append("/zoo.cfg", line) }
	}
	for want, prepare := range map[string]func(*simulated){
		"cannot load Java classes": setting("authProvider.1=org.example.Provider"),
		"(admin.serverPort)":       setting("admin.enableServer=true\nadmin.serverAddress=127.0.0.1"),
		"tickTime=soon":            setting("tickTime=soon"),
		"zebu would use snapCount": func(m *simulated) {
			m.append("/java.env", "JVMFLAGS=-Dzookeeper.snapCount=9")
		},
		"would cause quorum loss": func(m *simulated) { m.roles[2] = statusreport.Looking },
		"has changed since":       func(m *simulated) { m.process.started = time.Time{} },
		"from a file":             func(m *simulated) { m.process.Java = []string{"@options"} },
		"control character":       func(m *simulated) { m.process.Define = []string{"a=\n-Db"} },
		"also runs java":          func(m *simulated) { m.process.otherPrograms = []string{"java"} },
		"PrivateTmp":              func(m *simulated) { m.process.root = m.root },
		"in a container":          func(m *simulated) { m.process.hasOwnNetwork = true },
		"without a zoo.cfg":       func(m *simulated) { m.process.config = "" },
		"has no systemd unit":     func(m *simulated) { m.process.unit = "ssh.service" },

		"DynamicUser=yes":      func(m *simulated) { m.properties = "DynamicUser=yes" },
		"would stop together":  func(m *simulated) { m.properties = "BoundBy=kafka.service" },
		"install zebu's":       func(m *simulated) { m.properties = "LoadState=not-found" },
		"service is in use":    func(m *simulated) { m.properties = "ActiveState=active" },
		"has different voters": func(m *simulated) { m.report.Members = new(quorum.Config) },
		"same configuration":   func(m *simulated) { m.others = []*process{new(m.process)} },
		"several servers":      func(m *simulated) { m.others = []*process{{config: "/b.cfg"}} },
		"dataDir":              func(m *simulated) { m.setConfig("") },
		"neither clientPort":   func(m *simulated) { m.setConfig("dataDir=" + m.root + "/data") },
		"the relative path": func(m *simulated) {
			m.process.workDir = m.root
			m.append("/zoo.cfg", "dataLogDir=data")
		},
		"some advice": func(m *simulated) {
			m.report.Findings = []doctor.Finding{{Severity: doctor.Problem, Hint: "some advice"}}
		},
	} {
		t.Run(want, func(t *testing.T) {
			m := newSimulated(t)
			prepare(m)
			m.atChange = func() { t.Error("the command changes something") }
			m.expect(Options{}, want, "error: ")
			m.requireOnly(zooKeeper)
		})
	}
}

func TestRefusalsToChooseServer(t *testing.T) {
	m := newSimulated(t)
	m.atChange = func() { t.Error("the command changes something") }
	m.expect(Options{Config: m.root + "/b.cfg"}, "error: no ZooKeeper is running with")
	m.others = []*process{{config: "/b.cfg"}}
	m.properties = "ExecStop=zookeeper-server-stop.sh\nExecStop=sleep"
	m.expect(Options{Config: m.process.config}, "stops all ZooKeeper servers", "error: ")
	clear(m.active)
	m.expect(Options{}, "error: no ZooKeeper is running on this host")
	m.expect(undo, "error: no such server was migrated")
	m.append(stateDir+"/damaged.json", "{")
	m.expect(Options{}, "damaged.json: unexpected end")
	m.append(stateDir+"/a-directory.json/file", "")
	m.expect(Options{}, "run the command as root")
}

func TestRefusalsOfCopy(t *testing.T) {
	m := newSimulated(t)
	m.expect(Options{CopyTo: m.root + "/data/version-2"}, "is inside the data", "error: ")
	m.requireOnly(zooKeeper)

	e := examination{plan: plan{Copy: m.root + "/copies"}, dataBytes: 1 << 60}
	e.checkSpace()
	if !strings.Contains(fmt.Sprint(e.obstacles), "the copy needs") {
		t.Errorf("got the obstacles %q, want a lack of space", e.obstacles)
	}
}

func TestOnlyOneRunOfRootChangesSomething(t *testing.T) {
	m := newSimulated(t)
	j := job{Options{Out: ui.Results{W: io.Discard}, CopyTo: m.root}, m, m.root}
	held, err := j.lockMachine()
	require.NoError(t, err)
	defer held.Close()
	for uid, want := range map[int]string{0: "is running on this host", 1000: "only root can"} {
		if err := j.executeAs(t.Context(), uid); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("user %d: got %v, want %q", uid, err, want)
		}
	}
	m.requireOnly(zooKeeper)
}

func TestNeitherServerStarts(t *testing.T) {
	m := newSimulated(t)
	m.expect(Options{}, "zebu is serving")
	m.broken[zooKeeper], m.broken[zebu] = true, true
	m.expect(undo, "zebu also failed", retryAdvice)
	m.expect(Options{}, "the rollback also failed", retryAdvice)
	m.expect(undo, "error: "+oldUnit+" exited", retryAdvice)
}

func TestEnsembleIsAskedAgainAfterQuestion(t *testing.T) {
	m := newSimulated(t)
	m.expect(Options{Confirm: func(context.Context, string) error {
		m.roles = [3]status.Mode{statusreport.Looking, statusreport.Down, statusreport.Looking}
		return nil
	}}, "Verdict:   ready", "error: stopping this server would cause quorum loss")
	m.requireOnly(zooKeeper)
}

func TestContinuingDoesNotStopNeededServer(t *testing.T) {
	m := newSimulated(t)
	m.kill(0, Options{})
	m.process.unit = "" // so the next run continues with the saved plan
	m.roles[2] = statusreport.Down
	m.expect(Options{}, "was interrupted", "error: stopping this server would cause quorum loss")
}

func TestUndoRefusals(t *testing.T) {
	m := newSimulated(t)
	m.roles = [3]status.Mode{status.Leader, status.Follower, status.Follower}
	m.expect(Options{}, "should be migrated last", "zebu is serving as leader")
	m.properties = "LoadState=masked"
	m.expect(undo, "restore that unit first")
	m.properties = ""
	m.roles[1] = statusreport.Down
	m.expect(undo, "error: stopping this server would cause quorum loss")
	m.roles[0], m.roles[2] = statusreport.Down, statusreport.Down // as with a wrong certificate
	m.expect(undo, "error: stopping this server would cause quorum loss")
	m.append("/zoo.cfg", "reconfigEnabled=true")
	m.append("/data/version-2/lastSeenConfig", "server.1=a:1:2\nserver.4=b:1:2\nversion=5")
	m.expect(undo, "outdated voters")
	m.append("/data/version-2/incomplete", "")
	m.expect(undo, "would vote with it")
	m.append("/data/version-2/etcdBegun", "")
	m.expect(undo, "convert the data")
	m.requireOnly(zebu)
}

func TestUndoAnnouncesThatSessionsWithSecretPasswordsExpire(t *testing.T) {
	for id, isAnnounced := range map[proto.SessionID]bool{0x1a2 << 48: false, 0x17a << 48: true} {
		m := newSimulated(t)
		m.expect(Options{}, "zebu is serving")
		data := timetraveltest.New(t)
		data.Txn(id, 0, proto.OpCreateSession, &proto.CreateSessionTxn{Timeout: 4000})
		log, err := os.ReadFile(data.Path + "/version-2/log.1")
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(m.root+"/data/version-2/log.1", log, 0o600))
		out := m.migrate(t.Context(), Options{Undo: true, DryRun: true})
		assert.Equal(t, isAnnounced, strings.Contains(out, "derivedPasswords=true"), out)
	}
}

func TestEditedOptionsAreKept(t *testing.T) {
	m := newSimulated(t)
	m.expect(Options{}, "zebu is serving")
	m.append("/zoo.cfg.options", "-Djute.maxbuffer=9000000\n")
	m.expect(undo, "will not use your changes", "ZooKeeper is serving")
	m.expect(Options{}, "zoo.cfg.options already exists", "error: ")
}

func TestNamesOfThisMachine(t *testing.T) {
	for _, c := range []struct {
		host, bound string
		want        bool
	}{
		{"127.0.0.2", "", true},
		{"127.0.0.2", "127.0.0.3", false},
		{"203.0.113.9", "0.0.0.0", false},
	} {
		assert.Equal(t, c.want, isLocalName(c.host, c.bound), "%+v", c)
	}
}

func TestInSyncWithBusyLeader(t *testing.T) {
	at := func(own, leader proto.Zxid) members {
		return members{
			{Role: status.Follower, LastZxid: own},
			{Role: status.Leader, LastZxid: leader},
		}
	}
	assert.NoError(t, at(20, 30).checkSync(at(10, 20), false), "a follower that keeps up")
	if at(15, 30).checkSync(at(10, 20), false) == nil {
		t.Error("a follower that falls behind is in sync, want an error")
	}
}

func TestLogsAfterTheMigration(t *testing.T) {
	m := newSimulated(t)
	m.process.Define = []string{"zookeeper.root.logger=INFO,ROLLINGFILE", "zookeeper.audit.enable=true"}
	m.expect(Options{}, "does not write ZooKeeper's log files", "zebu.audit.file", "zebu is serving")
	text, err := os.ReadFile(m.root + oldDropIn)
	if want := "LogRateLimitIntervalSec=0"; !strings.Contains(string(text), want) {
		t.Errorf("got the unit %q (%v), want %s in it", text, err, want)
	}
}

func TestManualStepsHideSecrets(t *testing.T) {
	for _, define := range []string{"zookeeper.ssl.keyStore.password=SECRET", "forJaas='SECRET $x"} {
		m := newSimulated(t)
		m.process.unit = "ssh.service"
		copies := func() []string {
			found, _ := filepath.Glob(m.root + "/zebu-options-*")
			return found
		}
		m.expect(Options{}, "\n-Djute.maxbuffer=4000000\n")
		require.Empty(t, copies(), "without a secret, no file is needed")

		m.process.Define = append(m.process.Define, define)
		out := m.migrate(t.Context(), Options{})
		require.NotContains(t, out, "SECRET")
		require.Len(t, copies(), 1)
		info, err := os.Stat(copies()[0])
		require.NoError(t, err)
		assert.EqualValues(t, 0o600, info.Mode())

		step := out[strings.Index(out, "# 1."):strings.Index(out, "# 2.")]
		result, err := exec.Command("sh", "-ec", step).CombinedOutput()
		require.NoError(t, err, "%s%s", step, result)
		assert.Contains(t, m.read("/zoo.cfg.options"), "=4000000\n-D"+define+"\n")
		assert.Empty(t, copies())
	}
}

func TestSpaceForTheCopyIncludesTheData(t *testing.T) {
	m := newSimulated(t)
	m.append("/data/version-2/log.1", strings.Repeat("x", 1<<16))
	e := examination{plan: plan{Copy: m.root + "/copies", Dirs: []string{m.root + "/data"}}}
	e.checkSpace()
	assert.Positive(t, e.dataBytes)
}

func TestRelativePathWorksInTheServersDirectory(t *testing.T) {
	m := newSimulated(t)
	m.process.workDir = m.root
	m.append("/zoo.cfg", "dataLogDir=data")
	t.Chdir(m.root)
	m.expect(Options{DryRun: true}, "Verdict:   ready")
}

func TestManualStepsFailWithoutTheirOptions(t *testing.T) {
	m := newSimulated(t)
	m.process.unit, m.process.Define = "ssh.service", []string{"forJaas=SECRET"}
	j := job{Options{Out: ui.Results{W: io.Discard}, CopyTo: m.root, DryRun: true}, m, m.root + "/missing"}
	assert.ErrorContains(t, j.begin(t.Context(), &m.process, nil, nil), "save the -D options")
}

func TestUndoRefusesAnIncompleteHistory(t *testing.T) {
	m := newSimulated(t)
	p := plan{Config: m.process.config, Version: "3.9.5"}
	require.NoError(t, p.checkDataForZooKeeper())
	data := timetraveltest.New(t)
	data.Create(1, "/a", false)
	data.Skip(1)
	data.Create(1, "/b", false)
	require.NoError(t, os.CopyFS(m.root+"/data", os.DirFS(data.Path)))
	assert.ErrorContains(t, p.checkDataForZooKeeper(), "would vote with it")

	// While zebu runs, only its marker can be read.
	held, err := vfs.OS.Lock(m.root + "/data/version-2/" + filenames.Lock)
	require.NoError(t, err)
	defer held.Close()
	m.append("/data/version-2/"+filenames.Incomplete, "")
	assert.ErrorContains(t, p.checkDataForZooKeeper(), "would vote with it")
}
