package ensemble

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

var (
	kafkaTopics    = flag.Int("kafka.topics", 20, "number of Kafka topics, each with 100 partitions")
	kafkaFailovers = flag.Int("kafka.failovers", 1, "controller failovers on each kind of server")
)

// TestReplacementUnderKafka replaces ZooKeeper, kills the leader and rolls back, under three
// brokers and a producer. The controller and the registrations must not change by that. The test
// also kills the controller on both kinds of servers, and logs the failover times. In the end, each
// acknowledged message must be at its offset.
func TestReplacementUnderKafka(t *testing.T) {
	level.NeedLong(t)
	k := startKafka(t)
	check := k.expectNoChange()
	k.replaceAll("zebu", check)
	k.killLeader(check)
	k.createTopic("created-on-zebu", 12) // the controller's session and watches still work
	check()
	k.measureFailovers("zebu")

	check = k.expectNoChange()
	k.replaceAll("3.9", check)
	k.createTopic("created-after-rollback", 12)
	check()
	k.measureFailovers("ZooKeeper")

	k.awaitZero("stop")
	k.awaitZero("unread")
	require.Zero(t, k.ask("failed"), "failed messages")
	t.Logf("all %d acknowledged messages were read", k.ask("acknowledged"))
}

// kafka is a cluster of the brokers 0, 1 and 2.
type kafka struct {
	*replacement
	dir, classPath string
	brokerAddrs    [3]string
	kills          [3]func()
	driver         peertest.Driver
}

// brokerSettings keeps the defaults for ZooKeeper, such as the session timeout of 18 s.
const brokerSettings = `broker.id=%d
listeners=PLAINTEXT://%s
log.dirs=%s
zookeeper.connect=%s
min.insync.replicas=2
auto.create.topics.enable=false
auto.leader.rebalance.enable=false
log.cleaner.enable=false
log.index.size.max.bytes=4096
num.recovery.threads.per.data.dir=4
`

func startKafka(t *testing.T) *kafka {
	jars, err := peers.KafkaJars(t.Context())
	peertest.RequirePeer(t, err)
	classPath := peertest.CompileJava(t, "KafkaDriver.java", peers.ClassPath(jars))
	k := &kafka{replacement: startReplacement(t), dir: t.TempDir(), classPath: classPath}
	for id := range k.brokerAddrs {
		k.brokerAddrs[id] = fmt.Sprint("127.0.0.1:", peertest.FreePort(t))
		k.startBroker(id)
	}
	k.driver = startJavaDriver(t, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", classPath, "KafkaDriver", strings.Join(k.brokerAddrs[:], ","))
	for i := range *kafkaTopics {
		k.createTopic(fmt.Sprint("orders-", i), 100)
	}
	k.ask("produce")
	k.awaitMessages()
	return k
}

// startBroker starts a broker, and waits for its registration.
func (k *kafka) startBroker(id int) {
	t, dir := k.T, filepath.Join(k.dir, strconv.Itoa(id))
	settings := fmt.Appendf(nil, brokerSettings, id, k.brokerAddrs[id], dir, strings.Join(k.Addrs(), ","))
	require.NoError(t, os.WriteFile(dir+".properties", settings, 0o644))
	log, err := os.CreateTemp(k.dir, "*.log")
	require.NoError(t, err)
	defer log.Close()
	cmd := lightJava("-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", k.classPath,
		"kafka.Kafka", dir+".properties")
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(t, cmd.Start())
	kill := sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	k.kills[id] = kill
	t.Cleanup(func() {
		kill()
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("log of broker %d ends:\n%s", id, peertest.LogTail(string(text), 30))
		}
	})
	k.get(fmt.Sprint("/brokers/ids/", id))
}

func (k *kafka) ask(line string) int {
	k.T.Helper()
	n, err := strconv.Atoi(askDriver(k.T, k.driver, line))
	require.NoError(k.T, err, line)
	return n
}

// awaitZero repeats a step of the driver until nothing is left.
func (k *kafka) awaitZero(line string) {
	k.T.Helper()
	wait.Within(k.T, javaPatience, line, func() error {
		if answer := askDriver(k.T, k.driver, line); answer != "0" {
			return fmt.Errorf("got %s, want 0", answer)
		}
		return nil
	})
}

func (k *kafka) createTopic(name string, partitions int) {
	k.T.Helper()
	k.awaitZero(fmt.Sprint("create ", name, " ", partitions))
	k.awaitZero("unsettled")
}

func (k *kafka) awaitMessages() {
	k.T.Helper()
	k.awaitZero(fmt.Sprint("below ", k.ask("acknowledged")+200))
}

// expectNoChange returns a check that messages flow under the current controller and registrations.
func (k *kafka) expectNoChange() (check func()) {
	_, controller := k.get("/controller")
	epoch, _ := k.get("/controller_epoch")
	brokers := k.registrations("/brokers/ids")
	require.EqualValues(k.T, 3, brokers.count, "brokers")
	return func() {
		k.awaitMessages()
		_, stat := k.get("/controller")
		require.Equal(k.T, controller, stat, "the controller")
		now, _ := k.get("/controller_epoch")
		require.Equal(k.T, string(epoch), string(now), "the controller's epoch")
		require.Equal(k.T, brokers, k.registrations("/brokers/ids"), "the brokers")
	}
}

func (k *kafka) measureFailovers(server string) {
	var totals, takeovers []time.Duration
	for range *kafkaFailovers {
		total, takeover := k.killController()
		totals = append(totals, total.Round(10*time.Millisecond))
		takeovers = append(takeovers, takeover.Round(10*time.Millisecond))
	}
	slices.Sort(totals)
	slices.Sort(takeovers)
	k.T.Logf("controller failover on %s: %v after the kill, %v after the session expired",
		server, totals, takeovers)
}

// killController measures how long it takes until clients find a live leader for each partition.
// It then restores the broker, so that each failover moves a third of the leaders.
func (k *kafka) killController() (sinceKill, sinceExpiry time.Duration) {
	k.get("/controller")
	data, _, deleted, err := k.client.GetW("/controller")
	require.NoError(k.T, err)
	var controller struct{ BrokerID int }
	require.NoError(k.T, json.Unmarshal(data, &controller))
	killed := time.Now()
	k.kills[controller.BrokerID]()
	select {
	case event := <-deleted:
		require.NoError(k.T, event.Err)
	case <-time.After(javaPatience):
		k.T.Fatal("the controller's session has not expired")
	}
	expired := time.Now()
	k.awaitZero(fmt.Sprint("leaderless ", controller.BrokerID))
	sinceKill, sinceExpiry = time.Since(killed), time.Since(expired)
	k.awaitMessages()
	k.startBroker(controller.BrokerID)
	k.awaitZero("unsettled")
	k.awaitMessages()
	return sinceKill, sinceExpiry
}
