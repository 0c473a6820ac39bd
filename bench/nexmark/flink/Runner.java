import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.execution.ExecutionState;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobmaster.JobResult;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.TableDescriptor;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.functions.ScalarFunction;

/**
 * Runs views of queries.sql on an embedded Flink: {@code Runner QUERIES KAFKA LABELS}.
 *
 * <p>Each line of input names a view, and a topic for its rows or "-" to discard them. If the rows are updated,
 * the columns of their key follow, with commas. The output is "running" once the job is planned and its operators are
 * open, and "finished" at its end.
 */
public final class Runner {
  private static final Map<String, String> SETTINGS =
      Map.ofEntries(
          Map.entry("parallelism.default", "1"),
          Map.entry("state.backend.type", "hashmap"),
          Map.entry("pipeline.object-reuse", "true"),
          Map.entry("table.exec.mini-batch.enabled", "true"),
          Map.entry("table.exec.mini-batch.allow-latency", "2s"),
          Map.entry("table.exec.mini-batch.size", "50000"),
          Map.entry("table.exec.sink.upsert-materialize", "NONE"),
          Map.entry("table.local-time-zone", "UTC"),
          Map.entry("jobmanager.rpc.address", "127.0.0.1"),
          Map.entry("jobmanager.bind-host", "127.0.0.1"),
          Map.entry("taskmanager.host", "127.0.0.1"),
          Map.entry("taskmanager.bind-host", "127.0.0.1"),
          Map.entry("rest.address", "127.0.0.1"),
          Map.entry("rest.bind-address", "127.0.0.1"),
          Map.entry("rest.bind-port", "0"));

  /** Counts the letter c. NEXMark gives Flink such a function for q14. */
  public static final class CountC extends ScalarFunction {
    public long eval(@DataTypeHint(value = "STRING", bridgedTo = StringData.class) StringData text) {
      long count = 0;
      for (byte b : text.toBytes()) {
        count += b == 'c' ? 1 : 0;
      }
      return count;
    }
  }

  public static void main(String[] args) {
    try {
      serve(Files.readString(Path.of(args[0])).replace("${kafka}", args[1]).replace("${labels}", args[2]), args[1]);
      System.exit(0);
    } catch (Throwable e) {
      e.printStackTrace();
      System.exit(1); // Flink's threads would keep the process alive
    }
  }

  private static void serve(String statements, String kafka) throws Exception {
    Configuration settings = Configuration.fromMap(SETTINGS);
    MiniCluster cluster = new MiniCluster(new MiniClusterConfiguration.Builder().setConfiguration(settings).build());
    cluster.start();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split(" ");
      run(cluster, plan(statements, words[0], sink(kafka, words[1], words.length > 2 ? words[2] : null)));
    }
    cluster.close();
  }

  private static TableDescriptor sink(String kafka, String topic, String key) {
    if (topic.equals("-")) {
      return TableDescriptor.forConnector("blackhole").build();
    }
    return (key == null ? TableDescriptor.forConnector("kafka").format("json") : upsertSink(key))
        .option("topic", topic)
        .option("properties.bootstrap.servers", kafka)
        .option("properties.batch.size", "262144")
        .option("properties.linger.ms", "50")
        .build();
  }

  /** Writes only the last of a key's changes in each two seconds, which is as long as a mini-batch may take. */
  private static TableDescriptor.Builder upsertSink(String key) {
    return TableDescriptor.forConnector("upsert-kafka")
        .schema(Schema.newBuilder().primaryKey(key.split(",")).build())
        .option("key.format", "json")
        .option("value.format", "json")
        .option("sink.buffer-flush.interval", "2s")
        .option("sink.buffer-flush.max-rows", "50000");
  }

  private static JobGraph plan(String statements, String view, TableDescriptor sink) {
    StreamExecutionEnvironment streams = new StreamExecutionEnvironment(Configuration.fromMap(SETTINGS));
    StreamTableEnvironment tables = StreamTableEnvironment.create(streams);
    tables.createTemporarySystemFunction("count_c", CountC.class);
    for (String statement : statements.split(";\n")) {
      tables.executeSql(statement);
    }
    tables.createStatementSet().addInsert(sink, tables.from(view)).attachAsDataStream();
    return streams.getStreamGraph().getJobGraph();
  }

  private static void run(MiniCluster cluster, JobGraph job) throws Exception {
    System.gc(); // the garbage of planning and of earlier jobs is not this job's
    cluster.submitJob(job).get();
    CompletableFuture<JobResult> result = cluster.requestJobResult(job.getJobID());
    while (!result.isDone() && !isRunning(cluster, job)) {
      Thread.sleep(5);
    }
    System.out.println("running");
    result.get().toJobExecutionResult(Runner.class.getClassLoader());
    System.out.println("finished");
  }

  private static boolean isRunning(MiniCluster cluster, JobGraph job) throws Exception {
    boolean any = false;
    for (var task : cluster.getExecutionGraph(job.getJobID()).get().getAllExecutionVertices()) {
      if (task.getExecutionState() != ExecutionState.RUNNING && task.getExecutionState() != ExecutionState.FINISHED) {
        return false;
      }
      any = true;
    }
    return any;
  }
}
