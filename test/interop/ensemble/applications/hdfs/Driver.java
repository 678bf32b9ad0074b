import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.commons.io.FileUtils;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.ha.HAServiceProtocol.HAServiceState;
import org.apache.hadoop.hdfs.HdfsConfiguration;
import org.apache.hadoop.hdfs.qjournal.server.JournalNode;
import org.apache.hadoop.hdfs.server.datanode.DataNode;
import org.apache.hadoop.hdfs.server.namenode.NameNode;
import org.apache.hadoop.hdfs.tools.DFSZKFailoverController;
import org.apache.hadoop.hdfs.tools.NNHAServiceTarget;
import org.apache.hadoop.io.Text;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.hadoop.security.token.Token;
import org.apache.hadoop.security.token.delegation.web.DelegationTokenManager;
import org.apache.zookeeper.server.auth.DigestAuthenticationProvider;

/**
 * HDFS with two NameNodes and their failover controllers, a JournalNode and a DataNode. The
 * election has a digest ACL. HDFS writes znodes only in a failover. So a unit writes a file, and
 * gets a token from the token manager of Hadoop's HttpFS and KMS, which stores it in a znode.
 */
public class Driver extends Application {
    final List<Token<?>> tokens = new ArrayList<>(); // by unit
    Configuration config;
    FileSystem files;
    DelegationTokenManager issuer;

    void start() throws Exception {
        writeSite("core-site.xml", """
                fs.defaultFS=hdfs://ns
                hadoop.tmp.dir=${user.dir}/${server}
                ha.zookeeper.quorum=%1$s
                ha.zookeeper.session-timeout.ms=%2$d
                ha.zookeeper.auth=digest:hdfs:secret
                ha.zookeeper.acl=digest:%3$s:rwcda
                zk-dt-secret-manager.enable=true
                zk-dt-secret-manager.zkConnectionString=%1$s
                zk-dt-secret-manager.zkSessionTimeout=%2$d
                zk-dt-secret-manager.zkAuthType=none
                """.formatted(ensemble, SESSION_MILLIS,
                DigestAuthenticationProvider.generateDigest("hdfs:secret")));
        writeSite("hdfs-site.xml", """
                dfs.nameservices=ns
                dfs.ha.namenodes.ns=%1$s,%2$s
                dfs.ha.namenode.id=${server}
                dfs.namenode.rpc-address.ns.%1$s=127.0.0.1:%1$s
                dfs.namenode.rpc-address.ns.%2$s=127.0.0.1:%2$s
                dfs.namenode.http-address.ns.%1$s=127.0.0.1:14111
                dfs.namenode.http-address.ns.%2$s=127.0.0.1:14112
                dfs.ha.zkfc.port.ns.%1$s=14121
                dfs.ha.zkfc.port.ns.%2$s=14122
                dfs.ha.automatic-failover.enabled=true
                dfs.ha.fencing.methods=shell(true)
                dfs.namenode.shared.edits.dir=qjournal://127.0.0.1:8485/ns
                dfs.journalnode.edits.dir=${user.dir}/journal
                dfs.namenode.safemode.extension=0
                dfs.replication=1
                dfs.client.failover.sleep.max.millis=1000
                dfs.client.failover.proxy.provider.ns=\
                org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider
                """.formatted(FIRST, SECOND));
        for (String server : List.of("hdfs", "journal", "datanode", "static")) {
            write("webapps/" + server + "/index.html", ""); // the jars have no web pages
        }
        config = new HdfsConfiguration();

        launch("journal", JournalNode.class);
        run(FIRST, DFSZKFailoverController.class, "-formatZK", "-nonInteractive");
        run(FIRST, NameNode.class, "-format", "-nonInteractive");
        FileUtils.copyDirectory(new java.io.File(FIRST), new java.io.File(SECOND));
        launch(FIRST, NameNode.class);
        launch(FIRST, DFSZKFailoverController.class);
        launch(SECOND, NameNode.class);
        launch("data", DataNode.class);
        await("the first NameNode", () -> isActive(FIRST));
        launch(SECOND, DFSZKFailoverController.class);

        files = FileSystem.get(config);
        issuer = tokenManager();
        var log = java.nio.file.Path.of(SECOND + "-DFSZKFailoverController.log");
        await("the standby", () -> Files.readString(log).contains("to standby state"));
    }

    DelegationTokenManager tokenManager() {
        var manager = new DelegationTokenManager(config, new Text("test"));
        manager.init();
        return manager;
    }

    void work(int unit) throws Exception {
        try (var out = files.create(new Path("/orders/" + unit))) {
            out.writeInt(unit);
        }
        tokens.add(issuer.createToken(UserGroupInformation.createRemoteUser("user"), "user"));
    }

    boolean isActive(String name) throws IOException {
        var server = new NNHAServiceTarget(config, "ns", name).getProxy(config, 10_000);
        return server.getServiceStatus().getState() == HAServiceState.ACTIVE;
    }

    String active() throws Exception {
        return isActive(SECOND) ? SECOND : isActive(FIRST) ? FIRST : "none";
    }

    Set<Integer> stored(int units) throws Exception {
        DelegationTokenManager verifier = tokenManager();
        Set<Integer> found = new HashSet<>();
        for (int unit = 0; unit < units; unit++) {
            try (var in = files.open(new Path("/orders/" + unit))) {
                verifier.verifyToken((Token) tokens.get(unit));
                if (in.readInt() == unit) found.add(unit);
            } catch (IOException e) {
                System.err.println("unit " + unit + " is missing: " + e);
            }
        }
        return found;
    }
}
