package e2e

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// Windows and joins over the gaps that a cut leaves. The helpers are in repair_test.go.

const joinOverGaps = `"join":{"left":{"topic":"t"},"right":{"topic":"u"},"on":{"left_key":"ts","right_key":"ts"},
	"window":{"size_ms":5,"ts_field":"ts"}}`

func (r repairTest) putAt(topic string, ms int, word string) {
	r.c.MustProduce(r.T, topic, 0, fmt.Appendf(nil, `{"ts":%d,"word":%q}`, ms, word))
}

// piped waits until a pipeline has read everything, and wants these members in its description.
func (r repairTest) piped(name string, members ...string) {
	r.Helper()
	var text string
	testkit.Eventually(r.T, "the pipeline has read everything", func() bool {
		text = string(r.must("GET", "/broker/pipelines/"+name, "").Body)
		return strings.Contains(text, `"lag":0`)
	})
	for _, member := range members {
		if !strings.Contains(text, member) {
			r.Errorf("no %s in %s", member, text)
		}
	}
}

func TestWindowsAndJoinsPassOverGaps(t *testing.T) {
	r := newRepairTest(t)
	r.must("POST", "/broker/topics", `{"name":"u","partitions":1}`)
	for i, word := range strings.Fields("a b c d e") {
		r.putAt("t", 10*i, word)
		r.putAt("u", 10*i, "other")
	}
	r.stopped()
	r.rot("a c e")
	r.repair(0, "offsets 4 to 4", "--cut")
	r.start()
	a := r.must("POST", "/broker/query", `{"source":{"topic":"t"}}`)
	if !strings.Contains(string(a.Body), `"remaining":0`) {
		t.Errorf("%s", a.Body)
	}
	r.must("POST", "/broker/pipelines", `{"name":"pairs","into":"pairs",`+joinOverGaps+`}`)
	r.must("POST", "/broker/pipelines", `{"name":"counts","into":"counts","query":{"source":{"topic":"t"},
		"window":{"size_ms":10,"ts_field":"ts"},"aggregate":{"measures":[{"op":"count"}]}}}`)
	r.piped("pairs", `"rows":2`, `"lost":3`)
	r.piped("counts", `"rows":1`, `"lost":3`)
}

// The join had read on in u because of a message of t that is lost now.
func TestJoinReplaysWhatACutHasLeft(t *testing.T) {
	r := newRepairTest(t)
	r.must("POST", "/broker/topics", `{"name":"u","partitions":1}`)
	r.must("POST", "/broker/pipelines", `{"name":"pairs","into":"pairs",`+joinOverGaps+`}`)
	r.putAt("t", 0, "a")
	r.piped("pairs")
	r.putAt("u", 100, strings.Repeat("x", 5000)) // so large a state is not saved for a few small messages
	r.piped("pairs")
	r.putAt("t", 1, "y") // It is read after that save, which would be lost too if it shared a frame with b.
	r.piped("pairs")
	r.putAt("t", 101, "b")
	r.putAt("u", 102, "c")
	r.piped("pairs")
	r.stopped()
	r.rot("b")
	r.repair(0, "offsets 2 to 2", "--cut")
	r.start()
	r.putAt("t", 102, "d")
	r.piped("pairs", `"rows":1`, `"lost":1`)
}
