import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Drives Kafka's own client. See ../doc.go. */
public class Driver {
    static String addr;

    static Map<String, Object> with(String... pairs) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", addr));
        for (int i = 0; i < pairs.length; i += 2) config.put(pairs[i], pairs[i + 1]);
        return config;
    }

    static KafkaConsumer<String, String> consumer(String... pairs) {
        return new KafkaConsumer<>(with(pairs), new StringDeserializer(), new StringDeserializer());
    }

    static KafkaProducer<String, String> producer(String... pairs) {
        return new KafkaProducer<>(with(pairs), new StringSerializer(), new StringSerializer());
    }

    public static void main(String[] args) throws Exception {
        addr = args[1];
        switch (args[0]) {
            case "member" -> member(args[2], args[3]);
            case "transaction" -> producer("transactional.id", "t").initTransactions();
            case "write" -> write(args[2], Long.parseLong(args[3]));
            default -> basics(args[2], Long.parseLong(args[3]));
        }
    }

    static void member(String topic, String group) {
        var c = consumer("group.id", group, "auto.offset.reset", "earliest", "session.timeout.ms", "6000",
            "heartbeat.interval.ms", "500", "auto.commit.interval.ms", "500");
        c.subscribe(List.of(topic));
        while (true) c.poll(Duration.ofMillis(200)).forEach(r -> System.out.println(r.value()));
    }

    static int write(String topic, long timeMs) {
        int n = 0;
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            try (var p = producer("compression.type", codec, "linger.ms", "60000")) {
                for (int i = 0; i < 20; i++, n++) {
                    String value = i == 2 ? null : i == 3 ? "" : "v" + n + "x".repeat(100);
                    var r = new ProducerRecord<>(topic, 0, timeMs + n, i == 1 ? null : "k" + n, value);
                    r.headers().add("h", "a".getBytes()).add("h", "b".getBytes());
                    p.send(r);
                }
            }
        }
        return n;
    }

    static void basics(String topic, long timeMs) throws Exception {
        try (var admin = Admin.create(with()); var c = consumer()) {
            admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1))).all().get();
            int n = write(topic, timeMs);
            var first = new TopicPartition(topic, 0);
            c.assign(List.of(first));
            c.seekToBeginning(List.of(first));
            while (c.position(first) < n) {
                for (var r : c.poll(Duration.ofMillis(200))) {
                    var line = new StringBuilder(r.offset() + "|" + r.timestamp() + "|" + r.key() + "|" + r.value());
                    r.headers().forEach(h -> line.append("|" + h.key() + "=" + new String(h.value())));
                    System.out.println(line);
                }
            }
            System.out.println("time " + c.offsetsForTimes(Map.of(first, timeMs + 31)).get(first).offset());

            admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
            var described = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
            System.out.println("partitions " + described.partitions().size());
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            var set = new AlterConfigOp(new ConfigEntry("retention.ms", "3600000"), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(resource, List.of(set))).all().get();
            var config = admin.describeConfigs(List.of(resource)).all().get().get(resource);
            System.out.println("retention " + config.get("retention.ms").value());
            admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(5))).all().get();
            System.out.println("start " + c.beginningOffsets(List.of(first)).get(first));
            admin.deleteTopics(List.of(topic)).all().get();
            System.out.println("listed " + admin.listTopics().names().get().contains(topic));
        }
    }
}
