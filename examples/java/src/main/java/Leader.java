import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.retry.ExponentialBackoffRetry;

/**
 * Joins an election, and leads until it is stopped. The argument is a list of servers, by default
 * 127.0.0.1:2181. See docs/programming.md.
 */
public class Leader {
    public static void main(String[] args) throws Exception {
        String servers = args.length > 0 ? args[0] : "127.0.0.1:2181";
        var retries = new ExponentialBackoffRetry(1000, 3);
        // Closing the client ends the session, and with it the term.
        try (var client = CuratorFrameworkFactory.newClient(servers, retries)) {
            // Without a connection the session can expire, and another process leads.
            client.getConnectionStateListenable().addListener((source, state) -> {
                if (!state.isConnected()) {
                    System.err.println("Lost the connection.");
                    System.exit(1);
                }
            });
            client.start();

            System.out.println("Waiting to lead.");
            var latch = new LeaderLatch(client, "/leaders/billing", "java");
            latch.start();
            latch.await();

            System.out.println("Leading. Press Enter to stop.");
            System.in.read();
        }
    }
}
