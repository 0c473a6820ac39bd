import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The usual loop of poll, work and commitSync, on the topic jobs. The work on a record lasts until the file exists that
 * its value names. The arguments are ADDR and group.protocol.
 */
public class Committer implements ConsumerRebalanceListener {
    public void onPartitionsAssigned(Collection<TopicPartition> all) { System.out.println("assigned " + all); }

    public void onPartitionsRevoked(Collection<TopicPartition> all) { System.out.println("revoked " + all); }

    public static void main(String[] args) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.protocol", args[1],
            "group.id", "workers", "auto.offset.reset", "earliest", "enable.auto.commit", "false");
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("jobs"), new Committer());
        while (true) {
            for (var job : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println("working " + job.offset());
                while (!new java.io.File(job.value()).exists()) Thread.sleep(50);
                consumer.commitSync();
                System.out.println("committed " + job.offset());
            }
        }
    }
}
