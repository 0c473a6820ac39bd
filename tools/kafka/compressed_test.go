package kafka

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// Each client writes in all codecs, and HTTP adds a batch. All of that is stored compressed. Then the clients read it
// as it is stored, and so do HTTP and, from a server with default settings, KafkaJS.
func TestCompressedBatches(t *testing.T) {
	t.Parallel()
	clients := []string{"java 4.4", "confluent-kafka", "franz-go", "sarama"}
	o, addr := withListener(t, proc.Options{Args: []string{"--kafka-join-delay=0"}})
	o.Env = []string{"AYDER_KAFKA_COMPRESSED_FETCH=true"}
	s := proc.Run(t, o)
	testkit.Must(t, s.Connect(t).CreateTopic("t", 1))
	timeMs := time.Now().UnixMilli()
	for _, name := range clients {
		output(t, "", append(drivers[name](t), "write", addr, "t", fmt.Sprint(timeMs))...)
	}
	var values []string
	_, err := s.Connect(t).Each("t", 0, 0, func(m *testkit.Message) error {
		n := int(m.Offset) % sampleRecords
		key, value := sample(n)
		if !bytes.Equal(m.KeyB64, key) || !bytes.Equal(m.ValueB64, value) || int64(m.TimeMs) != timeMs+int64(n) {
			return fmt.Errorf("HTTP reads %+v", m)
		}
		if len(value) > 0 {
			values = append(values, string(value))
		}
		return nil
	})
	testkit.Must(t, err)
	lines := slices.Repeat([]string{"v0" + strings.Repeat("x", 400)}, 100)
	s.Connect(t).MustDo(t, "POST", "/broker/topics/t/produce-ndjson?format=raw", strings.Join(lines, "\n"))
	values = append(values, lines...)
	mustHaveCodecs(t, s.Dir, 4*len(clients)+1)

	for _, name := range clients {
		mustRead(t, addr, name, values)
	}
	testkit.Must(t, s.Stop())
	s.Env = nil
	s.Again(t)
	mustRead(t, addr, "kafkajs", values)
}

// mustHaveCodecs counts the pairs of a writer and a codec in the log.
func mustHaveCodecs(t *testing.T, dir string, want int) {
	var dump strings.Builder
	testkit.Must(t, repair.Dump(&dump, aof.OS(), dir))
	found := map[string]bool{}
	for _, m := range regexp.MustCompile(`(codec \d).*\n *offset (\d+)`).FindAllStringSubmatch(dump.String(), -1) {
		offset, _ := strconv.Atoi(m[2])
		found[fmt.Sprint("writer ", offset/sampleRecords, " ", m[1])] = true
	}
	if len(found) != want {
		t.Errorf("stored compressed: %v", found)
	}
}

func mustRead(t *testing.T, addr, name string, values []string) {
	p, err := proc.Spawn(proc.Command{Argv: append(drivers[name](t), "member", addr, "t", name), Env: os.Environ()})
	testkit.Must(t, err)
	defer func() { _ = p.Kill() }()
	value := regexp.MustCompile(`v\d+x+`)
	hasAll := func() bool { return slices.Equal(value.FindAllString(p.Log(), -1), values) }
	if !testkit.Within(patience, func() bool { return hasAll() || !p.Alive() }) || !hasAll() {
		t.Errorf("%s reads:\n%.2000s", name, p.Log())
	}
}
