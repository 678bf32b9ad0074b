import java.net.URI;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.client.program.rest.RestClusterClient;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint;
import org.apache.flink.runtime.taskexecutor.TaskManagerRunner;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;

/**
 * Flink with two JobManagers, a TaskManager and an endless job. A unit is a completed checkpoint,
 * which is recorded in a znode. The job must not restart under the first JobManager. The second one
 * must restore a checkpoint that is no older than any that the first has reported.
 */
public class Driver extends Application {
    record Checkpoint(String server, long id) {}

    /** An attempt at work fails if no checkpoint completes in this time. */
    static final int CHECKPOINT_MILLIS = 5_000;

    final List<Checkpoint> checkpoints = new ArrayList<>(); // by unit
    RestClusterClient<String> client;
    JobID job;

    public static class Throttle implements MapFunction<Long, Long> {
        public Long map(Long n) throws InterruptedException {
            Thread.sleep(20);
            return n;
        }
    }

    void start() throws Exception {
        // Without tolerate-suspended-connections, each restart of a JobManager's ZooKeeper server
        // restarts its jobs.
        write("config.yaml", """
                high-availability.type: zookeeper
                high-availability.zookeeper.quorum: %s
                high-availability.zookeeper.client.session-timeout: %d ms
                high-availability.zookeeper.client.tolerate-suspended-connections: true
                high-availability.storageDir: file://%3$s/ha
                execution.target: remote
                execution.checkpointing.dir: file://%3$s/checkpoints
                execution.checkpointing.interval: 300 ms
                web.checkpoints.history: 1
                rest.cache.checkpoint-statistics.timeout: 100 ms
                rest.address: 127.0.0.1
                jobmanager.rpc.address: 127.0.0.1
                taskmanager.host: 127.0.0.1
                pekko.ask.timeout: 60 s
                taskmanager.cpu.cores: 1
                taskmanager.memory.task.heap.size: 128m
                taskmanager.memory.task.off-heap.size: 0m
                taskmanager.memory.framework.heap.size: 128m
                taskmanager.memory.framework.off-heap.size: 128m
                taskmanager.memory.managed.size: 16m
                taskmanager.memory.network.min: 16m
                taskmanager.memory.network.max: 16m
                taskmanager.memory.jvm-metaspace.size: 256m
                taskmanager.memory.jvm-overhead.min: 192m
                taskmanager.memory.jvm-overhead.max: 192m
                """.formatted(ensemble, SESSION_MILLIS, Path.of("").toAbsolutePath()));
        startJobManager(FIRST);
        launch("tasks", TaskManagerRunner.class, "--configDir", ".");
        var config = GlobalConfiguration.loadConfiguration(".");
        client = new RestClusterClient<>(config, "cluster");
        await("the TaskManager", () -> get(active(), "overview").path("slots-total").asInt() == 1);
        startJobManager(SECOND);

        var env = new StreamExecutionEnvironment(config);
        env.fromSequence(0, Long.MAX_VALUE - 1).map(new Throttle()).sinkTo(new DiscardingSink<>());
        job = env.executeAsync().getJobID();
        await("the standby", () -> get(SECOND, "overview").path("jobs-running").asInt() == 1);
    }

    void startJobManager(String name) throws Exception {
        launch(name, StandaloneSessionClusterEntrypoint.class, "--configDir", ".",
                "-D", "rest.port=" + name);
    }

    static JsonNode get(String server, String path) throws Exception {
        URI address = new URI("http://127.0.0.1:" + server + "/" + path);
        return new ObjectMapper().readTree(address.toURL());
    }

    JsonNode latest(String server) throws Exception {
        return get(server, "jobs/" + job + "/checkpoints").path("latest");
    }

    /** Waits for the next checkpoint, because the job takes them at its own pace. */
    void work(int unit) throws Exception {
        long previous = unit == 0 ? 0 : checkpoints.get(unit - 1).id;
        for (long began = System.nanoTime(); ; Thread.sleep(100)) {
            String server = active();
            JsonNode latest = latest(server);
            if (server.equals(FIRST) && latest.hasNonNull("restored")) {
                throw new AssertionError("the job has restarted from " + latest.get("restored"));
            }
            long id = latest.path("completed").path("id").asLong();
            if (id > previous) {
                checkpoints.add(new Checkpoint(server, id));
                return;
            }
            if ((System.nanoTime() - began) / 1_000_000 > CHECKPOINT_MILLIS) {
                throw new IllegalStateException("no checkpoint after " + previous);
            }
        }
    }

    String active() throws Exception {
        return "" + new URI(client.getWebInterfaceURL()).getPort();
    }

    Set<Integer> stored(int units) throws Exception {
        JsonNode latest = latest(SECOND);
        Set<Integer> found = new HashSet<>();
        for (int unit = 0; unit < units; unit++) {
            Checkpoint c = checkpoints.get(unit);
            String coveredBy = c.server.equals(FIRST) ? "restored" : "completed";
            if (c.id <= latest.path(coveredBy).path("id").asLong()) found.add(unit);
        }
        return found;
    }
}
