import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import org.apache.solr.client.solrj.SolrQuery;
import org.apache.solr.client.solrj.impl.CloudHttp2SolrClient;
import org.apache.solr.client.solrj.impl.CloudSolrClient;
import org.apache.solr.client.solrj.request.CollectionAdminRequest;
import org.apache.solr.common.SolrDocument;
import org.apache.solr.common.SolrInputDocument;
import org.apache.solr.common.cloud.SolrZkClient;
import org.apache.solr.common.cloud.ZkMaintenanceUtils;
import org.apache.solr.embedded.JettyConfig;
import org.apache.solr.embedded.JettySolrRunner;

/**
 * SolrCloud with two nodes, under a chroot. The active one is the overseer, and leads the only
 * shard. A unit indexes a document and creates an alias. Aliases are stored in a znode, and pass
 * through the overseer's queue of znodes.
 */
public class Driver extends Application {
    static final String COLLECTION = "orders";
    CloudSolrClient client;

    public static class Node {
        public static void main(String[] args) throws Exception {
            String port = System.getProperty("server");
            JettyConfig config = JettyConfig.builder().setPort(Integer.parseInt(port)).build();
            String home = Path.of(port).toAbsolutePath().toString();
            System.setProperty("solr.install.dir", home);
            new JettySolrRunner(home, new Properties(), config).start();
        }
    }

    static String nodeName(String server) {
        return "127.0.0.1:" + server + "_solr";
    }

    void start() throws Exception {
        write("conf/solrconfig.xml", """
                <config>
                  <luceneMatchVersion>9.0</luceneMatchVersion>
                  <updateHandler class="solr.DirectUpdateHandler2"><updateLog/></updateHandler>
                  <requestHandler name="/select" class="solr.SearchHandler"/>
                </config>""");
        write("conf/schema.xml", """
                <schema name="orders" version="1.6">
                  <fieldType name="string" class="solr.StrField"/>
                  <fieldType name="long" class="solr.LongPointField" docValues="true"/>
                  <field name="id" type="string"/>
                  <field name="_version_" type="long"/>
                  <uniqueKey>id</uniqueKey>
                </schema>""");
        var builder = new SolrZkClient.Builder().withUrl(ensemble);
        try (SolrZkClient zk = builder.withTimeout(30, TimeUnit.SECONDS).build()) {
            ZkMaintenanceUtils.uploadToZK(zk, Path.of("conf"), "/solr/configs/conf", null);
            // A client that connects before this znode exists never sees a collection.
            zk.makePath("/solr/collections", true);
        }
        client = new CloudHttp2SolrClient.Builder(List.of(ensemble.split(",")),
                Optional.of("/solr")).build();

        startNode(FIRST);
        CollectionAdminRequest.createCollection(COLLECTION, "conf", 1, 1).process(client);
        startNode(SECOND);
        CollectionAdminRequest.addReplicaToShard(COLLECTION, "shard1").setNode(nodeName(SECOND))
                .process(client);
        await("two active replicas", () -> {
            var state = client.getClusterState();
            return state.getCollection(COLLECTION).getReplicas().stream()
                    .filter(replica -> replica.isActive(state.getLiveNodes())).count() == 2;
        });
    }

    void startNode(String name) throws Exception {
        write(name + "/solr.xml", """
                <solr>
                  <metrics enabled="false"/>
                  <solrcloud>
                    <str name="host">127.0.0.1</str>
                    <int name="hostPort">%s</int>
                    <str name="hostContext">solr</str>
                    <str name="zkHost">%s/solr</str>
                    <int name="zkClientTimeout">%d</int>
                  </solrcloud>
                </solr>""".formatted(name, ensemble, SESSION_MILLIS));
        launch(name, Node.class);
        await(name, () -> client.getClusterState().getLiveNodes().contains(nodeName(name)));
    }

    void work(int unit) throws Exception {
        client.add(COLLECTION, new SolrInputDocument("id", "" + unit));
        CollectionAdminRequest.createAlias("unit" + unit, COLLECTION).process(client);
    }

    String active() throws Exception {
        Object overseer = CollectionAdminRequest.getOverseerStatus().process(client).getResponse()
                .get("leader");
        var collection = client.getClusterState().getCollection(COLLECTION);
        String leader = collection.getLeader("shard1").getNodeName();
        if (!leader.equals(overseer)) {
            throw new IllegalStateException("overseer " + overseer + ", but leader " + leader);
        }
        return overseer.equals(nodeName(FIRST)) ? FIRST : SECOND;
    }

    Set<Integer> stored(int units) throws Exception {
        client.commit(COLLECTION);
        var aliases = new CollectionAdminRequest.ListAliases().process(client).getAliases();
        Set<Integer> found = new HashSet<>();
        SolrQuery all = new SolrQuery("*:*").setRows(units + 1);
        for (SolrDocument document : client.query(COLLECTION, all).getResults()) {
            String id = (String) document.get("id");
            if (aliases.containsKey("unit" + id)) found.add(Integer.valueOf(id));
        }
        return found;
    }
}
