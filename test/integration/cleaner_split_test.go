package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/broker"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// splitTable is a compacted topic whose keys are in both of its partitions.
type splitTable struct {
	*keyTable
	server *servertest.Server
}

func startSplitTable(t *testing.T) splitTable {
	s, k := startKeyTable(t)
	k.do("POST", "/broker/topics", `{"name":"split","partitions":2,"compact":true}`)
	k.do("POST", "/broker/topics/split/compaction", `{"max_lag_ms":60000}`)
	return splitTable{k, s}
}

func (k splitTable) write(query, value string) {
	k.do("POST", "/broker/topics/split/produce?"+query, value)
}

func (k splitTable) putInBoth(keys ...string) {
	for _, key := range keys {
		k.write("partition=0&key="+key, "v")
		k.write("partition=1&key="+key, "v")
	}
	k.server.Pass(time.Second)
}

// stored lists a topic's messages as key/partition, with a minus before a tombstone.
func stored(t *testing.T, s *servertest.Server, topic string, partitions int) string {
	c := s.Connect(t)
	defer c.Close()
	var all []string
	for n := range partitions {
		_, err := c.Each(topic, n, 0, func(m *testkit.Message) error {
			text := fmt.Sprintf("%s/%d", m.KeyB64, n)
			if m.ValueB64 == nil {
				text = "-" + text
			}
			all = append(all, text)
			return nil
		})
		testkit.Must(t, err)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (k splitTable) mustEndWith(want string) {
	k.t.Helper()
	passDays(k.server.Pass)
	if got := stored(k.t, k.server, "split", 2); got != want {
		k.t.Fatalf("the topic has %s, want %s", got, want)
	}
}

func TestAKeyThatIsDeletedWithoutAPartitionLeavesThemAll(t *testing.T) {
	k := startSplitTable(t)
	k.putInBoth("single", "batch", "routed", "atomic", "piped", "back")
	k.do("POST", "/broker/sql", `CREATE PIPELINE p INTO split AS SELECT * FROM "table"`)
	k.remove("piped")
	testkit.Eventually(t, "the pipeline has passed it on", func() bool {
		return strings.Contains(stored(t, k.server, "split", 2), "-piped")
	})
	k.write("null=1&key=single", "")
	k.do("POST", "/broker/topics/split/produce-ndjson?envelope=1", `{"key":"batch","null":true}`)
	k.do("POST", "/broker/topics/split/produce-ndjson?envelope=1&route=key", `{"key":"routed","null":true}`)
	k.do("POST", "/broker/atomic", `{"ops":[{"produce":{"topic":"split","key":"atomic","null":true}}]}`)
	k.write("null=1&key=back", "")
	k.write("key=back", "again")
	k.putInBoth("last")
	k.mustEndWith(fmt.Sprintf("back/%d last/0 last/1", broker.PartitionOfKey([]byte("back"), 2)))
}

// Kafka Streams keeps separate entries with one key in its partitions. All tombstones of 0.8.0 are like these too.
func TestATombstoneInANamedPartitionStaysAsLongAsOlderValuesElsewhere(t *testing.T) {
	k := startSplitTable(t)
	k.putInBoth("a", "b", "both")
	for _, query := range []string{"0&key=a", "1&key=b", "0&key=both", "1&key=both"} {
		k.write("null=1&partition="+query, "")
	}
	k.putInBoth("last")
	k.mustEndWith("-a/0 -b/1 a/1 b/0 last/0 last/1")
	k.write("partition=1&key=a", "newer")
	k.mustEndWith("-b/1 a/1 b/0 last/0 last/1")
}

func TestEraseNamesATopicWhosePartitionEndsWithADeletedKey(t *testing.T) {
	k := startSplitTable(t)
	elsewhere := fmt.Sprint("partition=", 1-broker.PartitionOfKey([]byte("a"), 2))
	k.write(elsewhere+"&key=a", secret)
	k.server.Pass(time.Second)
	k.write("null=1&key=a", "")
	if e := erase(t, k.server); e.Complete || e.Kept[0].Name != "split" {
		t.Errorf("%+v", e)
	}
	k.write(elsewhere+"&key=b", "v")
	mustErase(t, k.server)
}
