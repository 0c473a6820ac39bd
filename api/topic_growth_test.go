package api

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"ayder/test/testkit"
)

func TestRepeatsAreFoundAfterATopicHasGrown(t *testing.T) {
	testkit.Slow(t)
	for _, loops := range []int{1, 4} {
		f := newFixture(t, "auto", func(o *settings) { o.Loops = loops })
		f.create(2)
		events := func(source, more string) string {
			var all []string
			for i := range 5 {
				event := `{"specversion":"1.0","type":"t","source":"/` + source + `","id":"@-#"` + more + `}`
				all = append(all, strings.ReplaceAll(event, "#", fmt.Sprint(i)))
			}
			return "[" + strings.Join(all, ",") + "]"
		}
		const keyed = `,"partitionkey":"@-#"`
		writes := [][2]string{ // @ is the number of the write
			{"/broker/topics/t/produce?key=k@&idempotency_key=a@", "x"},
			{"/broker/topics/t/produce-ndjson?idempotency_key=b@", "1\n2"},
			{envelopesPath + "&idempotency_key=h@", `{"key":"k@","value":1}`},
			{routedPath + "&idempotency_key=i@", keyedLines("@ab", 0) + `{"value":1}`},
			{"/cloudevents/t", events("c", "")},
			{"/cloudevents/t", events("d", keyed)},
			{"/cloudevents/t?key=k@", events("e", "")},
			{"/cloudevents/t?idempotency_key=f@", events("f", "")},
			{"/cloudevents/t?idempotency_key=g@", events("g", keyed)},
		}
		for round, size := range []int{2, 3, 7, 7} { // each round repeats all writes so far, and adds six
			f.call("POST", "/broker/topics/t/partitions", fmt.Sprintf(`{"partitions":%d}`, size))
			var senders sync.WaitGroup
			for _, w := range writes {
				senders.Go(func() {
					for i := range 6 * (round + 1) {
						fill := strings.NewReplacer("@", fmt.Sprint(i)).Replace
						status, m := f.call("POST", fill(w[0]), fill(w[1]), "Content-Type", cloudBatchType)
						if status != 200 || (m["duplicate"] == true) != (i < 6*round) {
							t.Errorf("%d loops, %d partitions, %s: %d %v", loops, size, fill(w[0]), status, m)
						}
					}
				})
			}
			senders.Wait()
		}
		if len(f.values("t", 6)) == 0 {
			t.Error("new writes do not use the new partitions")
		}
	}
}
