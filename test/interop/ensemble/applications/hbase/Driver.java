import java.util.HashSet;
import java.util.Set;
import java.util.UUID;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.Result;
import org.apache.hadoop.hbase.client.Table;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.master.HMaster;
import org.apache.hadoop.hbase.regionserver.HRegionServer;
import org.apache.hadoop.hbase.replication.BaseReplicationEndpoint;
import org.apache.hadoop.hbase.replication.ReplicationPeerConfig;
import org.apache.hadoop.hbase.util.Bytes;

/**
 * HBase with a master, a backup master and a region server, on local files. A unit puts a row, and
 * adds a key to the configuration of a replication peer. That configuration is stored in a znode,
 * and so is the region server's progress in replicating the rows.
 */
public class Driver extends Application {
    static final TableName TABLE = TableName.valueOf("orders");
    static final byte[] FAMILY = Bytes.toBytes("f");
    static final String PEER = "peer";
    Admin admin;
    Table table;

    /** A replication peer that discards the rows. */
    public static class Peer extends BaseReplicationEndpoint {
        public UUID getPeerUUID() { return new UUID(1, 1); }
        public boolean replicate(ReplicateContext context) { return true; }
        public void start() { startAsync(); }
        public void stop() { stopAsync(); }
        protected void doStart() { notifyStarted(); }
        protected void doStop() { notifyStopped(); }
    }

    void start() throws Exception {
        // By default, clients close idle sessions after a minute, which would look like a loss.
        writeSite("hbase-site.xml", """
                hbase.zookeeper.quorum=%s
                zookeeper.session.timeout=%d
                zookeeper.keep-alive.time=3600000
                hbase.cluster.distributed=true
                hbase.rootdir=file://${user.dir}/root
                fs.file.impl=org.apache.hadoop.fs.RawLocalFileSystem
                hbase.unsafe.stream.capability.enforce=false
                hbase.wal.provider=filesystem
                hbase.master.hostname=localhost
                hbase.master.port=${server}
                hbase.master.info.port=-1
                hbase.unsafe.regionserver.hostname=localhost
                hbase.regionserver.info.port=-1
                hbase.regionserver.handler.count=5
                """.formatted(ensemble, SESSION_MILLIS));
        launch(FIRST, HMaster.class, "start");
        launch("14111", HRegionServer.class, "start");
        await("the master", () -> {
            try (Connection c = ConnectionFactory.createConnection(HBaseConfiguration.create())) {
                return c.getAdmin().listTableNames().length == 0;
            }
        });
        launch(SECOND, HMaster.class, "start");

        Connection connection = ConnectionFactory.createConnection(HBaseConfiguration.create());
        admin = connection.getAdmin();
        var family = ColumnFamilyDescriptorBuilder.newBuilder(FAMILY).setScope(1).build();
        admin.createTable(TableDescriptorBuilder.newBuilder(TABLE).setColumnFamily(family).build());
        admin.addReplicationPeer(PEER, ReplicationPeerConfig.newBuilder()
                .setReplicationEndpointImpl(Peer.class.getName()).build());
        table = connection.getTable(TABLE);
        await("the backup master", () -> admin.getBackupMasters().size() == 1);
    }

    void work(int unit) throws Exception {
        table.put(new Put(Bytes.toBytes(unit)).addColumn(FAMILY, FAMILY, FAMILY));
        var config = ReplicationPeerConfig.newBuilder(admin.getReplicationPeerConfig(PEER));
        config.putConfiguration("unit" + unit, "done");
        admin.updateReplicationPeerConfig(PEER, config.build());
    }

    String active() throws Exception {
        return "" + admin.getMaster().getPort();
    }

    Set<Integer> stored(int units) throws Exception {
        Set<String> keys = admin.getReplicationPeerConfig(PEER).getConfiguration().keySet();
        Set<Integer> found = new HashSet<>();
        for (Result row : table.getScanner(FAMILY)) {
            int unit = Bytes.toInt(row.getRow());
            if (keys.contains("unit" + unit)) found.add(unit);
        }
        return found;
    }
}
