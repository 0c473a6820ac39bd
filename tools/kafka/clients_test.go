package kafka

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// drivers return the command that starts each, or skip the test.
var drivers = map[string]func(*testing.T) []string{
	"java 4.4":        func(t *testing.T) []string { return java(installed(t, "java4"), "Driver") },
	"java 3.9":        func(t *testing.T) []string { return java(installed(t, "java3"), "Driver") },
	"confluent-kafka": python("confluent.py"),
	"kafka-python":    python("kafkapython.py"),
	"kafkajs": func(t *testing.T) []string {
		return []string{"env", "NODE_PATH=" + installed(t, "node") + "/node_modules", "node", "drivers/kafkajs.cjs"}
	},
	"franz-go": itself("franz-go"),
	"sarama":   itself("sarama"),
	"kafka-go": itself("kafka-go"),
}

func python(file string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		return []string{"env", "PYTHONPATH=" + installed(t, "python"), "python3", "drivers/" + file}
	}
}

func itself(name string) func(*testing.T) []string {
	return func(*testing.T) []string { return []string{"env", driverVariable + "=" + name, os.Args[0]} }
}

// The command basics creates a topic, and writes 20 of these records in each of five codecs. It reads them back, looks
// one up by its time, adds partitions, sets the retention, deletes five records and then the topic.
const sampleRecords = 100

func sample(n int) (key, value []byte) {
	key, value = fmt.Append(nil, "k", n), fmt.Append(nil, "v", n, strings.Repeat("x", 100))
	switch n % 20 {
	case 1:
		key = nil
	case 2:
		value = nil
	case 3:
		value = []byte{}
	}
	return key, value
}

func line(offset, timeMs int64, key, value []byte, headers ...string) string {
	text := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return string(b)
	}
	return fmt.Sprintf("%d|%d|%s|%s|%s", offset, timeMs, text(key), text(value), strings.Join(headers, "|"))
}

func TestBasics(t *testing.T) {
	t.Parallel()
	_, addr := run(t)
	for name, driver := range drivers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			timeMs := time.Now().UnixMilli()
			var want []string
			for n := range sampleRecords {
				key, value := sample(n)
				want = append(want, line(int64(n), timeMs+int64(n), key, value, "h=a", "h=b"))
			}
			want = append(want, "time 31", "partitions 3", "retention 3600000", "start 5", "listed false", "")
			if name == "kafka-go" { // it has no call that deletes records
				want[sampleRecords+3] = "start 0"
			}
			topic := strings.ReplaceAll(name, " ", "-")
			got := strings.Split(output(t, "", append(driver(t), "basics", addr, topic, fmt.Sprint(timeMs))...), "\n")
			for i := range want {
				if i == len(got) || got[i] != want[i] {
					t.Fatalf("line %d on: %.500q, want %q", i, strings.Join(got[i:], "\n"), want[i])
				}
			}
		})
	}
}

func TestTransactionsAreRefusedClearly(t *testing.T) {
	t.Parallel()
	_, addr := run(t)
	for _, name := range []string{"java 4.4", "confluent-kafka"} {
		t.Run(name, func(t *testing.T) {
			_, log, err := execute(t, "", append(drivers[name](t), "transaction", addr, "-", "-")...)
			if err == nil || !strings.Contains(log, "Ayder does not support transactions") {
				t.Errorf("%v:\n%s", err, log)
			}
		})
	}
}

func kcat(t *testing.T, addr string, args ...string) []string {
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip("kcat is not installed")
	}
	return append([]string{"kcat", "-b", addr}, args...)
}

func TestKcat(t *testing.T) {
	t.Parallel()
	_, addr := run(t)
	value, want := strings.Repeat("x", 200), ""
	for i, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		argv := kcat(t, addr, "-P", "-t", "t", "-p", "0", "-z", codec, "-K:", "-Z",
			"-H", "h=a", "-H", "h=b", "-d", "msg")
		_, log, err := execute(t, "k:"+value+"\ngone:\n", argv...)
		if err != nil || (codec != "none" && !strings.Contains(log, ", "+codec+")")) {
			t.Fatalf("it has not sent a batch in %s: %v\n%s", codec, err, log)
		}
		want += fmt.Sprintf("%d k 200 h=a,h=b\n%d gone -1 h=a,h=b\n", 2*i, 2*i+1)
	}
	if got := output(t, "", kcat(t, addr, "-C", "-t", "t", "-p", "0", "-e", "-f", `%o %k %S %h\n`)...); got != want {
		t.Errorf("it reads\n%s", got)
	}
	timeMs := output(t, "", kcat(t, addr, "-C", "-t", "t", "-p", "0", "-o", "4", "-c", "1", "-f", "%T")...)
	if got := output(t, "", kcat(t, addr, "-Q", "-t", "t:0:"+timeMs)...); got != "t [0] offset 4\n" {
		t.Errorf("by time it finds %q", got)
	}
	if got := output(t, "", kcat(t, addr, "-L")...); !strings.Contains(got, `topic "t" with 8 partitions`) {
		t.Errorf("it lists\n%s", got)
	}
}

// A group of three reads what comes over HTTP. One member is killed, and a new one joins.
func TestGroups(t *testing.T) {
	t.Parallel()
	s, addr := run(t)
	for name, driver := range drivers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := strings.ReplaceAll(name, " ", "-")
			groupOfThree(t, s, addr, topic, append(driver(t), "member", addr, topic, topic))
		})
	}
	t.Run("kcat", func(t *testing.T) {
		t.Parallel()
		groupOfThree(t, s, addr, "kcat", kcat(t, addr, "-u", "-q", "-X", "auto.offset.reset=earliest",
			"-X", "session.timeout.ms=6000", "-X", "heartbeat.interval.ms=500", "-X", "auto.commit.interval.ms=500",
			"-G", "kcat", "kcat"))
	})
}

func groupOfThree(t *testing.T, s *proc.Server, addr, name string, argv []string) {
	const partitions = 6
	testkit.Must(t, s.Connect(t).CreateTopic(name, partitions))
	admin, rounds := kadm.NewClient(connect(t, []string{addr})), 0
	var members []*proc.Process
	start := func() {
		p, err := proc.Spawn(proc.Command{Argv: argv, Env: os.Environ()})
		testkit.Must(t, err)
		members = append(members, p)
		t.Cleanup(func() {
			_ = p.Kill()
			if t.Failed() {
				t.Logf("a member said:\n%s", p.Log())
			}
		})
	}
	readers := func(value int) (n int) {
		for _, m := range members {
			if slices.Contains(strings.Fields(m.Log()), strconv.Itoa(value)) {
				n++
			}
		}
		return n
	}
	// awaitRebalance waits for a stable group, and wants each record that comes then to be read by exactly one member.
	awaitRebalance := func(size int) {
		t.Helper()
		testkit.Eventually(t, fmt.Sprint("the group is stable with ", size), func() bool {
			groups, err := admin.DescribeGroups(t.Context(), name)
			testkit.Must(t, err)
			g := groups[name]
			return g.State == "Stable" && len(g.Members) == size && len(g.AssignedPartitions()[name]) == partitions &&
				!slices.ContainsFunc(g.Members, func(m kadm.DescribedGroupMember) bool {
					assigned, _ := m.Assigned.AsConsumer()
					return assigned == nil || len(assigned.Topics) == 0 || len(assigned.Topics[0].Partitions) == 0
				})
		})
		http := s.Connect(t)
		for p := range partitions {
			_, err := http.Produce(name, p, fmt.Append(nil, rounds*partitions+p))
			testkit.Must(t, err)
		}
		rounds++
		testkit.Eventually(t, "HTTP shows that all is committed", func() bool {
			for p := range partitions {
				var page testkit.Page
				r, err := http.Get(fmt.Sprintf("/broker/consume/%s/%[1]s/%d", name, p))
				testkit.Must(t, err)
				testkit.Must(t, r.JSON(&page))
				if page.Committed != uint64(rounds) || readers((rounds-1)*partitions+p) == 0 {
					return false
				}
			}
			return true
		})
	}
	for range 3 {
		start()
	}
	awaitRebalance(3)
	testkit.Must(t, members[0].Kill())
	awaitRebalance(2)
	start()
	awaitRebalance(3)
	for value := range rounds * partitions {
		if n := readers(value); n != 1 {
			t.Errorf("record %d was read by %d members", value, n)
		}
	}
}

func TestKafkaTools(t *testing.T) {
	t.Parallel()
	dir := installed(t, "java4")
	_, addr := run(t)
	const groups = "consumer.group.ConsumerGroupCommand"
	for _, step := range []struct{ class, args, input, want string }{
		{"TopicCommand", "--create --topic t --partitions 2 --config retention.ms=7200000", "", "Created topic t."},
		{"TopicCommand", "--describe --topic t", "", "PartitionCount: 2"},
		{"ConsoleProducer", "--topic t", "one\ntwo\n", ""},
		{"consumer.ConsoleConsumer", "--topic t --group g --from-beginning --max-messages 2", "", "two\n"},
		{groups, "--describe --group g", "", "CURRENT-OFFSET"},
		{groups, "--group g --topic t --reset-offsets --to-earliest --execute", "", "NEW-OFFSET"},
		{groups, "--delete --group g", "", "was successful"},
		{"GetOffsetShell", "--topic t --time earliest", "", "t:0:0\nt:1:0\n"},
		{"TopicCommand", "--delete --topic t", "", ""},
	} {
		argv := slices.Concat(java(dir, "org.apache.kafka.tools."+step.class),
			strings.Fields(step.args), []string{"--bootstrap-server", addr})
		if got := output(t, step.input, argv...); !strings.Contains(got, step.want) || strings.Contains(got, "Error") {
			t.Fatalf("%s %s:\n%s", step.class, step.args, got)
		}
	}
}
