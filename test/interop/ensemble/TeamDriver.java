import java.util.List;
import java.util.concurrent.Callable;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooDefs;

/** A Curator application without code for TLS or ACLs. The arguments are its team and another. */
public class TeamDriver {
    public static void main(String[] args) throws Exception {
        String own = "/" + args[0], other = "/" + args[1];
        CuratorFramework zk =
            CuratorFrameworkFactory.newClient("zk1:2181,zk2:2181,zk3:2181", new RetryOneTime(100));
        zk.start();
        zk.create().creatingParentsIfNeeded().forPath(own + "/java/password", "secret".getBytes());
        new InterProcessMutex(zk, own + "/java/lock").acquire();
        ServiceDiscoveryBuilder.builder(Void.class).client(zk).basePath("/services").build()
            .registerService(ServiceInstance.<Void>builder().name(args[0]).address("192.0.2.20")
                .port(9000).build());

        for (String path : List.of(other, other + "/db", other + "/db/password")) {
            expectDenied(() -> zk.getData().forPath(path));
            expectDenied(() -> zk.getChildren().forPath(path));
            expectDenied(() -> zk.setData().forPath(path));
            expectDenied(() -> zk.setACL().withACL(ZooDefs.Ids.OPEN_ACL_UNSAFE).forPath(path));
            expectDenied(() -> zk.create().forPath(path + "/new"));
            expectDenied(() -> zk.delete().forPath(path));
        }
        expectDenied(() -> zk.create().forPath("/services" + other + "/new"));
        System.exit(0); // the lock and the instance stay until the session expires
    }

    static void expectDenied(Callable<?> request) throws Exception {
        try {
            request.call();
        } catch (KeeperException.NoAuthException expected) {
            return;
        }
        throw new AssertionError("the request was allowed");
    }
}
