import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Predicate;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * Runs Kafka's clients. The argument has the addresses of the brokers. Each step responds with a
 * number, or with the error of an admin request.
 *
 * <pre>
 * create TOPIC N  creates a topic with N partitions and three replicas, unless it exists
 * unsettled       partitions that lack a replica or their preferred leader, which it elects
 * leaderless ID   partitions without a leader other than that broker
 * produce         starts to send 100 messages per second, to all partitions in turn
 * acknowledged    acknowledged messages
 * below N         how many of N acknowledgements are missing
 * failed          messages that the producer has given up
 * stop            stops sending; responds with the messages in flight
 * unread          reads on; responds with the acknowledged messages not yet found at their offsets
 * </pre>
 */
public class KafkaDriver {
    record Message(String topic, int partition, long offset, long value) {}

    static final Set<String> topics = new LinkedHashSet<>();
    static final Set<TopicPartition> partitions = new LinkedHashSet<>();
    static final Set<Message> unread = ConcurrentHashMap.newKeySet();
    static final AtomicLong sent = new AtomicLong(), acknowledged = new AtomicLong(), failed = new AtomicLong();
    static final ScheduledExecutorService sender = Executors.newSingleThreadScheduledExecutor();
    static String brokers;
    static Admin admin;
    static KafkaConsumer<Long, Long> consumer;

    public static void main(String[] args) {
        brokers = args[0];
        admin = newAdmin();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        try {
            for (String line; (line = in.readLine()) != null; ) {
                try {
                    System.out.println(run(line.split(" ")));
                } catch (ExecutionException e) {
                    System.out.println(e.getCause().toString().replace('\n', ' '));
                }
            }
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static Admin newAdmin() {
        return Admin.create(Map.<String, Object>of("bootstrap.servers", brokers));
    }

    static long run(String[] words) throws Exception {
        return switch (words[0]) {
            case "create" -> create(words[1], Integer.parseInt(words[2]));
            case "unsettled" -> settle();
            case "leaderless" -> count(p -> leader(p) < 0 || leader(p) == Integer.parseInt(words[1]));
            case "produce" -> produce();
            case "acknowledged" -> acknowledged.get();
            case "below" -> Math.max(0, Long.parseLong(words[1]) - acknowledged.get());
            case "failed" -> failed.get();
            case "stop" -> {
                sender.shutdown();
                yield sender.isTerminated() ? sent.get() - acknowledged.get() - failed.get() : 1;
            }
            case "unread" -> read();
            default -> throw new IllegalArgumentException(words[0]);
        };
    }

    static long create(String topic, int n) throws Exception {
        if (!admin.listTopics().names().get().contains(topic)) {
            admin.createTopics(List.of(new NewTopic(topic, n, (short) 3))).all().get();
        }
        topics.add(topic);
        for (int i = 0; i < n; i++) {
            partitions.add(new TopicPartition(topic, i));
        }
        return 0;
    }

    static int leader(TopicPartitionInfo p) {
        return p.leader() == null ? -1 : p.leader().id();
    }

    /** Counts the partitions that are bad, or that the broker does not know. */
    static long count(Predicate<TopicPartitionInfo> isBad) throws Exception {
        return partitions.size() - admin.describeTopics(topics).allTopicNames().get().values().stream()
                .flatMap(topic -> topic.partitions().stream()).filter(isBad.negate()).count();
    }

    static long settle() throws Exception {
        long n = count(p -> p.isr().size() < 3);
        if (n > 0) {
            return n;
        }
        n = count(p -> leader(p) != p.replicas().get(0).id());
        if (n > 0) {
            try (Admin fresh = newAdmin()) { // an old one keeps asking the previous controller
                fresh.electLeaders(ElectionType.PREFERRED, null).partitions().get();
            }
        }
        return n;
    }

    static long produce() {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "acks", "all", "linger.ms", 100,
                "batch.size", 1024, "delivery.timeout.ms", 300_000, "max.block.ms", 300_000);
        var producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer());
        var targets = new ArrayList<>(partitions);
        sender.scheduleWithFixedDelay(() -> {
            long n = sent.getAndIncrement();
            TopicPartition to = targets.get((int) (n % targets.size()));
            producer.send(new ProducerRecord<>(to.topic(), to.partition(), n, n), (at, error) -> {
                if (error != null) {
                    error.printStackTrace();
                    failed.incrementAndGet();
                    return;
                }
                unread.add(new Message(at.topic(), at.partition(), at.offset(), n));
                acknowledged.incrementAndGet();
            });
        }, 0, 10, TimeUnit.MILLISECONDS);
        return 0;
    }

    static long read() {
        if (consumer == null) {
            Map<String, Object> settings = Map.of(
                    "bootstrap.servers", brokers, "auto.offset.reset", "earliest", "max.poll.records", 100_000);
            consumer = new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
            consumer.assign(partitions);
        }
        for (var r : consumer.poll(Duration.ofSeconds(1))) {
            unread.remove(new Message(r.topic(), r.partition(), r.offset(), r.value()));
        }
        return unread.size();
    }
}
