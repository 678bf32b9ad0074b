import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;

/**
 * Takes a lock, and registers a service while it holds the lock. The argument is a list of servers,
 * by default 127.0.0.1:2181. See docs/programming.md.
 */
public class Billing {
    public static void main(String[] args) throws Exception {
        String servers = args.length > 0 ? args[0] : "127.0.0.1:2181";
        var retries = new ExponentialBackoffRetry(1000, 3);
        // Closing the client ends the session, and with it the lock and the registration.
        try (var client = CuratorFrameworkFactory.newClient(servers, retries)) {
            // Without a connection the session can expire, and another process gets the lock.
            client.getConnectionStateListenable().addListener((source, state) -> {
                if (!state.isConnected()) {
                    System.err.println("Lost the connection.");
                    System.exit(1);
                }
            });
            client.start();

            System.out.println("Waiting for the lock.");
            new InterProcessMutex(client, "/locks/billing").acquire();

            var instance = ServiceInstance.<Void>builder()
                    .name("billing").address("127.0.0.1").port(9000).build();
            var discovery = ServiceDiscoveryBuilder.builder(Void.class)
                    .client(client).basePath("/services").build();
            discovery.start();
            discovery.registerService(instance);

            System.out.println("Holding the lock, and registered as billing. Press Enter to stop.");
            System.in.read();
        }
    }
}
