import java.net.URI;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import org.apache.bookkeeper.server.Main;
import org.apache.pulsar.PulsarBrokerStarter;
import org.apache.pulsar.PulsarClusterMetadataSetup;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.MessageId;
import org.apache.pulsar.client.api.Producer;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.Reader;
import org.apache.pulsar.client.api.Schema;

/**
 * Pulsar with two brokers and a bookie. The active broker owns the topic. A unit sends a message.
 * Each ledger has two messages, and ledgers are recorded in znodes.
 */
public class Driver extends Application {
    static final String TOPIC = "public/default/orders";
    PulsarClient client;
    PulsarAdmin admin; // asks the second broker
    Producer<Integer> producer;

    static String webPort(String broker) {
        return "2" + broker.substring(1);
    }

    static PulsarAdmin adminAt(String broker) throws Exception {
        return PulsarAdmin.builder().serviceHttpUrl("http://127.0.0.1:" + webPort(broker)).build();
    }

    void start() throws Exception {
        run("setup", PulsarClusterMetadataSetup.class, "--cluster", "test",
                "--metadata-store", "zk:" + ensemble,
                "--configuration-metadata-store", "zk:" + ensemble,
                "--web-service-url", "http://127.0.0.1:" + webPort(FIRST));
        write("bookie.conf", """
                metadataServiceUri=zk+hierarchical://%s/ledgers
                zkTimeout=%d
                advertisedAddress=127.0.0.1
                allowLoopback=true
                journalDirectories=journal
                journalPreAllocSizeMB=1
                ledgerDirectories=ledgers
                diskUsageThreshold=0.999
                diskUsageWarnThreshold=0.99
                """.formatted(ensemble.replace(',', ';'), SESSION_MILLIS));
        launch("bookie", Main.class, "--conf", "bookie.conf");
        startBroker(FIRST);

        client = PulsarClient.builder()
                .serviceUrl("pulsar://127.0.0.1:" + FIRST + ",127.0.0.1:" + SECOND)
                .maxBackoffInterval(1, TimeUnit.SECONDS).build();
        try (PulsarAdmin first = adminAt(FIRST)) {
            // The subscription retains the messages.
            await("the topic", () -> {
                first.topics().createSubscription(TOPIC, "unread", MessageId.earliest);
                return true;
            });
        }
        producer = client.newProducer(Schema.INT32).topic(TOPIC).enableBatching(false).create();
        startBroker(SECOND);
        admin = adminAt(SECOND);
        await("two brokers", () -> admin.brokers().getActiveBrokers().size() == 2);
    }

    void startBroker(String name) throws Exception {
        write(name + ".conf", """
                metadataStoreUrl=zk:%s
                metadataStoreSessionTimeoutMillis=%d
                clusterName=test
                advertisedAddress=127.0.0.1
                brokerServicePort=%s
                webServicePort=%s
                loadBalancerSheddingEnabled=false
                managedLedgerDefaultEnsembleSize=1
                managedLedgerDefaultWriteQuorum=1
                managedLedgerDefaultAckQuorum=1
                managedLedgerMaxEntriesPerLedger=2
                managedLedgerMinLedgerRolloverTimeMinutes=0
                """.formatted(ensemble, SESSION_MILLIS, name, webPort(name)));
        launch(name, PulsarBrokerStarter.class, "--broker-conf", name + ".conf");
    }

    void work(int unit) throws Exception {
        producer.send(unit);
    }

    String active() throws Exception {
        return "" + new URI(admin.lookups().lookupTopic(TOPIC)).getPort();
    }

    Set<Integer> stored(int units) throws Exception {
        Set<Integer> found = new HashSet<>();
        try (Reader<Integer> reader = client.newReader(Schema.INT32).topic(TOPIC)
                .startMessageId(MessageId.earliest).create()) {
            while (reader.hasMessageAvailable()) found.add(reader.readNext().getValue());
        }
        return found;
    }
}
