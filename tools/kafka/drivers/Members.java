import java.io.*;
import java.net.Socket;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/** Runs members of groups, each on a thread, as a test tells it to. See ../members_test.go. */
public record Members(String name, Map<String, Object> config) implements ConsumerRebalanceListener {
    static final Set<String> running = ConcurrentHashMap.newKeySet();
    static final Duration patience = Duration.ofMillis(100);
    static PrintStream events;

    public static void main(String[] args) throws Exception {
        var test = new Socket(args[1], Integer.parseInt(args[2]));
        events = new PrintStream(test.getOutputStream(), true);
        new BufferedReader(new InputStreamReader(test.getInputStream())).lines().forEach(line -> {
            String[] words = line.split(" ");
            if (words[0].equals("leave")) {
                running.remove(words[1]);
                return;
            }
            var member = new Members(words[1], new HashMap<>());
            for (int i = 2; i < words.length; i++) member.config.put(words[i].split("=")[0], words[i].split("=")[1]);
            running.add(member.name);
            new Thread(member::run).start();
        });
    }

    void say(String what) { events.println(name + " " + what.replace('\n', ' ')); }

    void say(String what, Collection<TopicPartition> all) {
        for (var p : all) say(what + " " + p.topic() + "/" + p.partition());
    }

    void fail(Throwable e) { say("error " + e + " " + e.getCause()); }

    public void onPartitionsAssigned(Collection<TopicPartition> all) { say("assigned", all); }

    public void onPartitionsRevoked(Collection<TopicPartition> all) { say("revoked", all); }

    public void onPartitionsLost(Collection<TopicPartition> all) { say("lost", all); }

    void run() {
        var topics = List.of(config.remove("topics").toString().split(","));
        try {
            switch (config.get("group.protocol").toString()) {
                case "share" -> share(topics);
                case "streams" -> streams(topics);
                default -> consume(topics);
            }
        } catch (RuntimeException e) {
            fail(e);
        }
        say("left");
    }

    void consume(List<String> topics) {
        config.putIfAbsent("auto.offset.reset", "earliest");
        config.put("auto.commit.interval.ms", "500");
        try (var c = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            if (topics.get(0).startsWith("^")) {
                c.subscribe(new SubscriptionPattern(topics.get(0)), this);
            } else {
                c.subscribe(topics, this);
            }
            while (running.contains(name)) {
                for (var r : c.poll(patience)) say("read " + r.topic() + "/" + r.partition() + " " + r.value());
            }
        }
    }

    void share(List<String> topics) {
        config.remove("group.protocol");
        var c = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        c.subscribe(topics);
        while (running.contains(name)) c.poll(patience);
    }

    void streams(List<String> topics) {
        config.put("application.id", config.remove("group.id"));
        var builder = new StreamsBuilder();
        builder.stream(topics).foreach((key, value) -> {});
        var streams = new KafkaStreams(builder.build(), new StreamsConfig(config));
        streams.setUncaughtExceptionHandler(e -> {
            fail(e);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
    }
}
