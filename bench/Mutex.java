import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicLong;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;

/**
 * Prints how often per second Curator's InterProcessMutex changes hands. Each holder releases it
 * immediately. The arguments are the contenders, the milliseconds to measure, and the servers.
 */
public final class Mutex {
    public static void main(String[] args) throws Exception {
        int contenders = Integer.parseInt(args[0]);
        long millis = Long.parseLong(args[1]);
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        String path = "/mutex-" + System.nanoTime();
        AtomicLong acquired = new AtomicLong();
        CountDownLatch warm = new CountDownLatch(3 * contenders);
        for (int i = 0; i < contenders; i++) {
            CuratorFramework client = CuratorFrameworkFactory.builder()
                .connectString(args[2 + i % (args.length - 2)]).ensembleTracker(false)
                .retryPolicy(new RetryOneTime(100)).build();
            client.start();
            client.blockUntilConnected();
            InterProcessMutex mutex = new InterProcessMutex(client, path);
            new Thread(() -> {
                try {
                    for (;; mutex.release()) {
                        mutex.acquire();
                        acquired.incrementAndGet();
                        warm.countDown();
                    }
                } catch (Exception e) {
                    throw new IllegalStateException(e);
                }
            }).start();
        }
        warm.await();
        long before = acquired.get();
        long start = System.nanoTime();
        Thread.sleep(millis);
        System.out.println("rate " + (acquired.get() - before) * 1e9 / (System.nanoTime() - start));
        Runtime.getRuntime().halt(0);
    }
}
