import java.util.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/** Counts the words of the topic lines into the topic counts. Its arguments are ADDR and STATE_DIR. */
public class WordCount {
    public static void main(String[] args) {
        var text = Serdes.String();
        var builder = new StreamsBuilder();
        builder.stream("lines", Consumed.with(text, text))
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with(text, text))
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to("counts", Produced.with(text, text));
        var config = new Properties();
        config.putAll(Map.of("application.id", "words", "bootstrap.servers", args[0], "state.dir", args[1]));
        config.put("commit.interval.ms", "500"); // by default, counts come out every 30 s
        var streams = new KafkaStreams(builder.build(), config);
        var leave = CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leave)));
        streams.start();
    }
}
