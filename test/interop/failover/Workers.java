import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryNTimes;

/** The driver for Curator; failover_test.go describes it. Its lock is a LeaderLatch. */
public final class Workers {
    private static final List<String> problems = new CopyOnWriteArrayList<>();
    private static final AtomicInteger holders = new AtomicInteger();

    private static final class Worker {
        final CuratorFramework curator;
        final AtomicInteger increments = new AtomicInteger(), turns = new AtomicInteger();
        final List<Thread> threads;
        volatile boolean closing;

        Worker(String addr) throws Exception {
            curator = CuratorFrameworkFactory.builder().connectString(addr).ensembleTracker(false)
                    .sessionTimeoutMs(30_000).retryPolicy(new RetryNTimes(0, 0)).build();
            curator.getConnectionStateListenable().addListener((c, state) -> {
                if (state != ConnectionState.CONNECTED) {
                    problems.add(addr + " " + state);
                }
            });
            curator.start();
            curator.blockUntilConnected();
            threads = List.of(
                    repeat(addr, increments, () -> curator.setData().forPath("/curator-counter")),
                    repeat(addr, turns, this::takeTurn));
        }

        Thread repeat(String addr, AtomicInteger count, Callable<?> step) {
            Thread thread = new Thread(() -> {
                try {
                    for (; !closing; Thread.sleep(1)) {
                        step.call();
                        count.incrementAndGet();
                    }
                } catch (Exception e) {
                    problems.add(addr + " " + e);
                }
            });
            thread.start();
            return thread;
        }

        Void takeTurn() throws Exception {
            try (LeaderLatch latch = new LeaderLatch(curator, "/curator-lock")) {
                latch.start();
                latch.await();
                if (holders.incrementAndGet() != 1) {
                    problems.add("two hold the latch");
                }
                Thread.sleep(10);
                if (!latch.hasLeadership()) {
                    problems.add("a holder has lost the latch");
                }
                holders.decrementAndGet();
            }
            return null;
        }

        void close() throws Exception {
            closing = true;
            for (Thread thread : threads) {
                thread.join();
            }
            curator.close();
        }
    }

    public static void main(String[] args) throws Exception {
        Map<String, Worker> workers = new HashMap<>();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String command = line.split(" ")[0], addr = line.split(" ")[1];
            if (command.equals("open")) {
                workers.put(addr, new Worker(addr));
            }
            Worker w = workers.get(addr);
            if (command.equals("close")) {
                w.close();
            }
            String counts = w.increments + " " + w.turns;
            System.out.println(problems.isEmpty() ? counts : String.join("; ", problems));
        }
        System.exit(0);
    }
}
