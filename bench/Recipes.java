import java.io.BufferedReader;
import java.io.Closeable;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.queue.QueueBuilder;
import org.apache.curator.framework.recipes.queue.QueueConsumer;
import org.apache.curator.framework.recipes.queue.QueueSerializer;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryOneTime;
import org.apache.curator.x.discovery.ServiceCache;
import org.apache.curator.x.discovery.ServiceDiscovery;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;

/**
 * Times Curator's recipes. Each line of input has a recipe, a server, a directory, a count and a
 * number of clients. The response is "took" and the nanoseconds, without the time to connect.
 */
public final class Recipes implements QueueConsumer<byte[]>, QueueSerializer<byte[]> {
    private final List<Closeable> opened = new ArrayList<>();
    private final String dir;
    private final int count;
    private final CountDownLatch consumed;

    private Recipes(String dir, int count) {
        this.dir = dir;
        this.count = count;
        consumed = new CountDownLatch(count);
    }

    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null;) {
            String[] words = line.split(" ");
            Recipes run = new Recipes(words[2], Integer.parseInt(words[3]));
            List<CuratorFramework> clients = new ArrayList<>();
            while (clients.size() < Integer.parseInt(words[4])) {
                CuratorFramework client = run.open(CuratorFrameworkFactory.builder()
                    .connectString(words[1]).ensembleTracker(false)
                    .retryPolicy(new RetryOneTime(100)).build());
                client.start();
                client.checkExists().forPath("/");
                clients.add(client);
            }
            long start = System.nanoTime();
            int found = run.run(words[0], clients);
            long took = System.nanoTime() - start;
            if (found != run.count) {
                throw new IllegalStateException(line + ": found " + found);
            }
            for (int i = run.opened.size() - 1; i >= 0; i--) {
                run.opened.get(i).close();
            }
            System.out.println("took " + took);
        }
    }

    private <T extends Closeable> T open(T closeable) {
        opened.add(closeable);
        return closeable;
    }

    private static ServiceDiscovery<Void> discovery(CuratorFramework client) {
        return ServiceDiscoveryBuilder.builder(Void.class).client(client).basePath("/").build();
    }

    private int run(String recipe, List<CuratorFramework> clients) throws Exception {
        CuratorFramework client = clients.get(0);
        switch (recipe) {
        case "cache":
            CuratorCache cache = open(CuratorCache.build(client, dir));
            CountDownLatch loaded = new CountDownLatch(1);
            cache.listenable().addListener(
                CuratorCacheListener.builder().forInitialized(loaded::countDown).build());
            cache.start();
            loaded.await();
            return cache.size() - 1;
        case "service":
            ServiceCache<Void> service =
                open(discovery(client).serviceCacheBuilder().name(dir.substring(1)).build());
            service.start();
            return service.getInstances().size();
        case "register":
            ServiceDiscovery<Void> registry = discovery(client);
            for (int i = 0; i < count; i++) {
                registry.registerService(
                    ServiceInstance.<Void>builder().name(dir.substring(1)).build());
            }
            return count;
        case "candidates":
            return new LeaderLatch(client, dir).getParticipants().size();
        case "mutex":
            InterProcessMutex mutex = new InterProcessMutex(client, dir);
            for (int i = 0; i < count; i++) {
                mutex.acquire();
                mutex.release();
            }
            return count;
        case "semaphore":
            InterProcessSemaphoreV2 semaphore = new InterProcessSemaphoreV2(client, dir, 1);
            for (int i = 0; i < count; i++) {
                semaphore.acquire().close();
            }
            return count;
        default:
            for (CuratorFramework consumer : clients) {
                QueueBuilder<byte[]> queue = QueueBuilder.builder(consumer, this, this, dir)
                    .lockPath(dir + "-locks");
                switch (recipe) {
                case "priority":
                    open(queue.buildPriorityQueue(0)).start();
                    break;
                case "delay":
                    open(queue.buildDelayQueue()).start();
                    break;
                default:
                    open(queue.buildQueue()).start();
                }
            }
            consumed.await();
            return count;
        }
    }

    @Override
    public void consumeMessage(byte[] item) {
        consumed.countDown();
    }

    @Override
    public void stateChanged(CuratorFramework client, ConnectionState state) {
    }

    @Override
    public byte[] serialize(byte[] item) {
        return item;
    }

    @Override
    public byte[] deserialize(byte[] bytes) {
        return bytes;
    }
}
