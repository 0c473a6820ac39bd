package e2e

import "testing"

// What is lost is the end of all streams' records, in the middle of the log.
func TestStreamsGoOnAfterTheirLastRecordIsCut(t *testing.T) {
	r := newRepairTest(t)
	onStream(t, r.c, 201, "PUT", "chat", "before ")
	onStream(t, r.c, 204, "POST", "chat", "rotten ")
	r.put("a")
	r.bulk(10, 900<<10)
	r.crashAndCut("rotten", "1 of the appends to stream chat")
	onStream(t, r.c, 204, "POST", "chat", "after")
	mustKill(t, r.server)
	r.start()
	if got := onStream(t, r.c, 200, "GET", "chat", ""); string(got.Body) != "before after" {
		t.Errorf("%s", got.Body)
	}
}
