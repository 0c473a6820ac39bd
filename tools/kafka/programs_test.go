package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// These tests run whole programs against three nodes, and kill the leader meanwhile. They run one at a time, because
// a JVM starts slowly. Apart from addresses, only intervals are set, which by default make a test wait for minutes.

// program is a process that runs until its test ends.
type program struct {
	*proc.Process
	t *testing.T
}

func start(t *testing.T, argv ...string) program {
	p, err := proc.Spawn(proc.Command{Argv: argv, Env: os.Environ()})
	testkit.Must(t, err)
	t.Cleanup(func() {
		_ = p.Kill()
		if t.Failed() {
			t.Logf("%s said:\n%.20000s", argv[len(argv)-1], p.Log())
		}
	})
	return program{p, t}
}

// await waits for what the program is to bring about.
func (p program) await(what string, ok func() bool) {
	p.t.Helper()
	for began := time.Now(); !ok(); time.Sleep(100 * time.Millisecond) {
		if !p.Alive() || time.Since(began) > patience {
			p.t.Fatalf("it did not come about that %s", what)
		}
	}
	p.t.Log(time.Now().Format(time.TimeOnly), what)
}

func (p program) says(text string) {
	p.t.Helper()
	p.await("it says "+text, func() bool { return strings.Contains(p.Log(), text) })
}

func (p program) stop() {
	_, err := p.Terminate(patience)
	testkit.Must(p.t, err)
}

func (c *brokers) bootstrap() string { return strings.Join(c.addrs, ",") }

// failOver kills the leader, and starts it again once another leads.
func (c *brokers) failOver() {
	leader := c.Leader()
	c.Crash(leader)
	c.Leader(leader)
	c.Start(leader)
}

func create(t *testing.T, client *kgo.Client, topics ...string) {
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, topics...)
	testkit.Must(t, err)
	testkit.Must(t, created.Error())
}

func send(t *testing.T, client *kgo.Client, topic string, values ...string) {
	for _, v := range values {
		testkit.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr())
	}
}

// follow returns a function that gives all records of a topic so far. The topic need not exist yet.
func (c *brokers) follow(topic string) func() []*kgo.Record {
	reader := connect(c.t, c.addrs, append(eager, kgo.ConsumeTopics("^"+topic+"$"), kgo.ConsumeRegex(),
		kgo.MetadataMaxAge(time.Second))...)
	var all []*kgo.Record
	return func() []*kgo.Record {
		ctx, cancel := context.WithTimeout(c.t.Context(), 50*time.Millisecond)
		defer cancel()
		all = append(all, reader.PollFetches(ctx).Records()...)
		return all
	}
}

func committed(t *testing.T, client *kgo.Client, group, topic string) int64 {
	offsets, _ := kadm.NewClient(client).FetchOffsets(t.Context(), group)
	o, _ := offsets.Lookup(topic, 0)
	return o.At
}

func writeFile(t *testing.T, name, format string, args ...any) string {
	file := filepath.Join(t.TempDir(), name)
	testkit.Must(t, os.WriteFile(file, fmt.Appendf(nil, format, args...), 0o600))
	return file
}

func TestConsumerCommitsAcrossAFailover(t *testing.T) {
	argv := java(installed(t, "streams"), "Committer")
	c := runCluster(t)
	client, dir := connect(t, c.addrs, eager...), t.TempDir()
	create(t, client, "jobs")
	p := start(t, append(argv, c.bootstrap(), "classic")...)
	for job := range 2 {
		done := filepath.Join(dir, fmt.Sprint(job))
		send(t, client, "jobs", done)
		p.says(fmt.Sprint("working ", job))
		c.failOver()
		// A heartbeat comes before the commit, and is what would tell the consumer that it has lost its place.
		leader := c.Leader()
		heartbeats := func() string {
			r, _ := c.Ask(leader, "GET", "/metrics", nil)
			_, rest, _ := strings.Cut(string(r.Body), `ayder_kafka_request_duration_seconds_count{request="Heartbeat"}`)
			count, _, _ := strings.Cut(rest, "\n")
			return count
		}
		before := heartbeats()
		p.await("a heartbeat comes", func() bool { return heartbeats() != before || c.Leader() != leader })
		testkit.Must(t, os.WriteFile(done, nil, 0o600))
		p.says(fmt.Sprint("committed ", job))
	}
	if log := p.Log(); strings.Count(log, "assigned") != 1 || strings.Contains(log, "revoked") {
		t.Error("the group has rebalanced")
	}
	p.await("both are committed", func() bool { return committed(t, client, "workers", "jobs") == 2 })
}

func TestStreamsRestoresItsState(t *testing.T) {
	argv := java(installed(t, "streams"), "WordCount")
	c := runCluster(t)
	client, counts := connect(t, c.addrs, eager...), c.follow("counts")
	create(t, client, "lines", "counts")
	count := func(p program, line string, want map[string]string) {
		send(t, client, "lines", line)
		p.await(fmt.Sprint("the counts are ", want), func() bool {
			got := map[string]string{}
			for _, r := range counts() {
				got[string(r.Key)] = string(r.Value)
			}
			return maps.Equal(got, want)
		})
	}
	p := start(t, append(argv, c.bootstrap(), t.TempDir())...)
	count(p, "a b a", map[string]string{"a": "2", "b": "1"})
	c.failOver()
	count(p, "b c", map[string]string{"a": "2", "b": "2", "c": "1"})
	p.stop()
	p = start(t, append(argv, c.bootstrap(), t.TempDir())...) // Only the changelog has its state now.
	count(p, "a b c", map[string]string{"a": "3", "b": "3", "c": "2"})
}

const workerProperties = `bootstrap.servers=%s
listeners=http://%s
plugin.path=%s
plugin.discovery=service_load
group.id=connect
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
`

// worker is one of distributed Kafka Connect.
type worker struct {
	program
	rest string
	argv []string
}

func (c *brokers) runWorker(plugins string) *worker {
	w := &worker{rest: testkit.MustFreeAddr(c.t)}
	w.argv = append(java(installed(c.t, "connect"), "org.apache.kafka.connect.cli.ConnectDistributed"),
		writeFile(c.t, "worker.properties", workerProperties, c.bootstrap(), w.rest, plugins))
	w.program = start(c.t, w.argv...)
	return w
}

func (w *worker) add(name string, config map[string]string) {
	body, err := json.Marshal(config)
	testkit.Must(w.t, err)
	w.await("it takes the connector "+name, func() bool {
		req, err := http.NewRequestWithContext(w.t.Context(), "PUT", "http://"+w.rest+"/connectors/"+name+"/config",
			strings.NewReader(string(body)))
		testkit.Must(w.t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		said, _ := io.ReadAll(resp.Body)
		if resp.StatusCode == http.StatusBadRequest {
			w.t.Fatalf("%s", said)
		}
		return resp.StatusCode < 300
	})
}

func TestConnectCopiesAFile(t *testing.T) {
	installed(t, "connect")
	c := runCluster(t)
	from := writeFile(t, "from", "")
	to := writeFile(t, "to", "")
	w := c.runWorker(t.TempDir())
	w.add("source", map[string]string{"connector.class": "FileStreamSource", "file": from, "topic": "lines"})
	w.add("sink", map[string]string{"connector.class": "FileStreamSink", "file": to, "topics": "lines"})
	var lines []string
	copyLine := func(line string) {
		f, err := os.OpenFile(from, os.O_APPEND|os.O_WRONLY, 0)
		testkit.Must(t, err)
		_, err = fmt.Fprintln(f, line)
		testkit.Must(t, err)
		testkit.Must(t, f.Close())
		var got []string
		w.await(line+" is copied", func() bool {
			text, _ := os.ReadFile(to)
			got = strings.Fields(string(text))
			return slices.Contains(got, line)
		})
		slices.Sort(got) // The topic has several partitions.
		if lines = append(lines, line); !slices.Equal(got, lines) {
			t.Fatalf("the copy has %q, want %q", got, lines)
		}
	}
	copyLine("a")
	c.failOver()
	copyLine("b")
	w.stop()
	w.program = start(t, w.argv...) // It finds its connectors, and how far each has come.
	copyLine("c")
}

// mirrorProperties are those of the guide, and what a single Kafka broker and a short test need.
const mirrorProperties = `clusters=kafka,ayder
kafka.bootstrap.servers=%s
ayder.bootstrap.servers=%s
kafka->ayder.enabled=true
ayder->kafka.emit.heartbeats.enabled=false
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
sync.group.offsets.enabled=true
offset.lag.max=0

offset-syncs.topic.replication.factor=1
sync.group.offsets.interval.seconds=1
emit.checkpoints.interval.seconds=1
sync.topic.configs.interval.seconds=2
refresh.topics.interval.seconds=2
plugin.discovery=service_load
`

func TestMirrorMakerMovesFromKafka(t *testing.T) {
	argv := java(installed(t, "connect"), "org.apache.kafka.connect.mirror.MirrorMaker")
	real, c := runKafka(t), runCluster(t)
	old := connect(t, []string{real}, eager...)
	client := connect(t, c.addrs, eager...)
	copies := c.follow("orders")
	create(t, old, "orders")
	var values []string
	work := func() (offset int64) {
		for range 10 {
			values = append(values, fmt.Sprint(len(values)))
			send(t, old, "orders", values[len(values)-1])
		}
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, int64(len(values)), -1)
		testkit.Must(t, kadm.NewClient(old).CommitAllOffsets(t.Context(), "billing", offsets))
		return int64(len(values))
	}
	offset := work()
	p := start(t, append(argv, writeFile(t, "mm2.properties", mirrorProperties, real, c.bootstrap()))...)
	mirrored := func() {
		p.await("the records are copied", func() bool { return len(copies()) >= len(values) })
		for i, r := range copies() {
			if string(r.Value) != fmt.Sprint(i) {
				t.Fatalf("record %d is %q", i, r.Value)
			}
		}
		p.await("the offset is copied", func() bool { return committed(t, client, "billing", "orders") == offset })
	}
	mirrored()
	c.failOver()
	offset = work()
	mirrored()

	_, err := kadm.NewClient(old).AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "retention.ms", Value: new("7200000")}}, "orders")
	testkit.Must(t, err)
	p.await("the topic's config is copied", func() bool {
		described, _ := kadm.NewClient(client).DescribeTopicConfigs(t.Context(), "orders")
		return len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
			return c.Key == "retention.ms" && c.MaybeValue() == "7200000"
		})
	})
}

func TestDebeziumFollowsATable(t *testing.T) {
	testkit.LongOnly(t)
	plugins := installed(t, "debezium")
	db := proc.RunPostgreSQL(t, "wal_level=logical")
	sql := func(text string) { db.SQL(t, "postgres", text) }
	sql("create table items (id int primary key, name text); insert into items values (1, 'old')")
	c := runCluster(t)
	w, changes := c.runWorker(plugins), c.follow("shop.public.items")
	w.add("shop", map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
		"topic.prefix": "shop", "database.hostname": testkit.Loopback, "database.port": db.Port,
		"database.user": "postgres", "database.dbname": "postgres",
	})
	shows := func(want ...string) {
		w.await(fmt.Sprint("the changes are ", want), func() bool {
			var got []string
			for _, r := range changes() {
				change := struct{ Payload struct{ Op string } }{}
				change.Payload.Op = "tombstone"
				if r.Value != nil {
					testkit.Must(t, json.Unmarshal(r.Value, &change))
				}
				got = append(got, change.Payload.Op)
			}
			return slices.Equal(got, want)
		})
	}
	shows("r")
	sql("update items set name = 'new'")
	shows("r", "u")
	c.failOver()
	sql("delete from items")
	shows("r", "u", "d", "tombstone")
}
