package integration

import (
	"fmt"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestAPartialSearchFindsTheLocalMessagesWithoutTheStore(t *testing.T) {
	w := startTwins(t)
	w.store.Fail()
	const evicted = twinEvicted / twinPartitions // of each partition
	for _, c := range []struct {
		members     string
		found       int
		unavailable int
		stoppedBy   string
	}{
		{`"limit":1000`, twinFile, twinEvicted, "store"},
		{`"limit":3`, 3, 0, "limit"},
		{`"filter":[{"part":"key","op":"eq","value":"k0"}]`, twinFile / 2, twinEvicted, "store"},
		{`"order":"oldest"`, 0, twinMessages, "store"},
		{
			fmt.Sprintf(`"order":"oldest","from_offsets":{"1":%d,"2":%[1]d}`, evicted),
			2 * twinFile / twinPartitions, twinMessages / twinPartitions, "store",
		},
	} {
		var got struct {
			Messages    []struct{ Offset, Partition int }
			From        map[string]int `json:"from_offsets"`
			To          map[string]int `json:"to_offsets"`
			Unavailable int
			TruncatedBy string `json:"truncated_by"`
		}
		r := w.do("POST", "/broker/search?partial=true", `{"topic":%q,%s}`, tieredTwin, c.members)
		testkit.Must(t, r.JSON(&got))
		if len(got.Messages) != c.found || got.Unavailable != c.unavailable || got.TruncatedBy != c.stoppedBy {
			t.Errorf("%s: %s", c.members, r.Body)
		}
		for partition, from := range got.From {
			if from < evicted && got.To[partition] > from {
				t.Errorf("%s: it claims to cover evicted messages: %s", c.members, r.Body)
			}
		}
	}
	r, err := w.Connect(t).Post("/broker/search?timeout_ms=1000", []byte(`{"topic":"tiered","limit":1000}`))
	if err != nil || !strings.Contains(string(r.Body), "tier_unavailable") {
		t.Errorf("without partial: %s %v", r.Body, err)
	}
}
