package integration

import (
	"bufio"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"ayder/aof/aoftest"
	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// rewound is a server whose disk can be put back.
type rewound struct {
	asker
	server *servertest.Server
	saved  *aoftest.MemFS
}

func startRewound(t *testing.T) *rewound {
	s := servertest.Start(t, servertest.Options{})
	return &rewound{asker: asker{t, s.Addr}, server: s}
}

// restart calls stopped between the stop and the start.
func (r *rewound) restart(stopped func()) {
	testkit.Must(r.t, r.server.Kill())
	stopped()
	r.server.Start()
	r.addr = r.server.Addr
}

// save copies the disk. What the server writes next is in the same log epoch as what the copy ends with.
func (r *rewound) save() { r.saved = r.server.Disk().Clone() }

func (r *rewound) rewind() { r.restart(func() { r.server.SetDisk(r.saved) }) }

// text returns a string member of the response to a request.
func (a asker) text(member, request string) string {
	a.t.Helper()
	r := a.want(200, request)
	found := regexp.MustCompile(`"` + member + `":"([^"]+)"`).FindSubmatch(r.Body)
	if found == nil {
		a.t.Fatalf("%s: no %s in %s", request, member, r.Body)
	}
	return string(found[1])
}

// watchUntil resumes a watch of the namespace n. It returns the events up to one of a kind, and the id after it.
func (a asker) watchUntil(kind, id string) (kinds, last string) {
	a.t.Helper()
	request, err := http.NewRequest("GET", "http://:dev@"+a.addr+"/kv/n?watch=1", nil)
	testkit.Must(a.t, err)
	request.Header.Set("Last-Event-ID", id)
	response, err := (&http.Client{Timeout: testkit.HangGuard}).Do(request)
	testkit.Must(a.t, err)
	defer response.Body.Close()
	found := false
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		switch name, value, _ := strings.Cut(lines.Text(), ":"); {
		case name == "id" && found:
			return strings.TrimSpace(kinds), value
		case name == "event":
			kinds += value
			found = value == " "+kind || value == " delete"
		}
	}
	a.t.Fatalf("the watch from %s has ended after %q", id, kinds)
	return "", ""
}

func TestAWatchIsResetIfItsIDIsOfALostHistory(t *testing.T) {
	t.Parallel()
	r := startRewound(t)
	r.want(200, "PUT /kv/n/a 1")
	kept := r.text("last_event_id", "GET /kv/n")
	r.save()
	r.want(200, "PUT /kv/n/lost 2")
	listed := r.text("last_event_id", "GET /kv/n")
	_, seen := r.watchUntil("put", kept)
	r.restart(func() {})
	r.want(200, "DELETE /kv/n/lost")
	if got, _ := r.watchUntil("synced", seen); got != "delete" {
		t.Errorf("after a restart: %s", got)
	}

	r.rewind()
	r.want(200, "PUT /kv/n/b 2")
	r.want(200, "DELETE /kv/n/a")
	const state = "reset put synced"
	for id, want := range map[string]string{kept: "put delete", "1": "delete", listed: state, seen: state} {
		if got, _ := r.watchUntil("synced", id); got != want {
			t.Errorf("from %s: %s, want %s", id, got, want)
		}
	}
	_, synced := r.watchUntil("synced", seen)
	r.want(200, "DELETE /kv/n/b")
	if got, _ := r.watchUntil("synced", synced); got != "delete" {
		t.Errorf("after the state: %s", got)
	}

	other := startRewound(t)
	other.want(200, "PUT /kv/n/c 1")
	other.want(200, "DELETE /kv/n/c")
	if got, _ := other.watchUntil("synced", kept); got != "reset synced" {
		t.Errorf("on another server: %s", got)
	}
}

func TestAWatchGoesOnAfterAFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := servertest.StartCluster(t, 3, servertest.Options{})
	old := c.Leader()
	first := asker{t, old.Addr()}
	first.want(200, "PUT /kv/n/a 1")
	id := first.text("last_event_id", "GET /kv/n")
	c.Isolate(old)
	asker{t, c.Leader(old).Addr()}.want(200, "DELETE /kv/n/a")
	c.Heal()
	for _, n := range c.Nodes {
		if got, _ := (asker{t, n.Addr()}).watchUntil("synced", id); got != "delete" {
			t.Errorf("%s: %s", n.Addr(), got)
		}
	}
}

func TestAReceiptOfALostLeaseIsStale(t *testing.T) {
	t.Parallel()
	const queue = "POST /broker/queues/t/g/"
	r := startRewound(t)
	for range 3 {
		r.want(200, "POST /broker/topics/t/produce?partition=0 job")
	}
	kept := r.text("receipt", queue+"take?lease_ms=3600000")
	r.save()
	lost := r.text("receipt", queue+"take?lease_ms=3600000")
	r.rewind()
	again := r.text("receipt", queue+"take?lease_ms=3600000")
	numbers, _, _ := strings.Cut(lost, ".")
	if !strings.HasPrefix(again, numbers+".") {
		t.Fatalf("%s and %s do not have the same numbers", lost, again)
	}
	for _, call := range []string{"ack?receipt=", "nack?receipt=", "extend?receipt=", "reject?receipt=", "take?ack="} {
		r.want(409, queue+call+lost, "stale_receipt", `["`+lost+`"]`)
	}
	const atomic = `POST /broker/atomic {"ops":[{"ack":{"topic":"t","group":"g","receipt":%q}}]}`
	r.want(409, fmt.Sprintf(atomic, lost), "stale_receipt")
	r.want(409, fmt.Sprintf(queue+`extend {"receipts":[%q,%q]}`, lost, again), `"count":1`, `["`+lost+`"]`)
	r.want(400, fmt.Sprintf(queue+`ack {"receipts":[%q]}`, lost[:len(lost)-1]+`"`), "bad_receipt")
	r.want(200, queue+"extend?receipt="+numbers)
	r.want(200, fmt.Sprintf(atomic, kept))
	r.restart(func() {})
	r.want(200, queue+"ack?receipt="+again)
}

func TestACASOfALostHistoryMismatches(t *testing.T) {
	t.Parallel()
	const atomic = `POST /broker/atomic {"ops":[{%q:{"namespace":"n","key":"k","cas":2,"history":%q%s}}]}`
	r := startRewound(t)
	kept := r.text("history", "PUT /kv/n/other 1")
	r.want(200, "PUT /kv/n/k first")
	r.save()
	histories := []string{
		r.text("history", "PUT /kv/n/k lost"), r.text("history", "GET /kv/n/k"), r.text("history", "GET /kv/n/k/meta"),
		r.text("history", "GET /kv/n"), r.want(200, "GET /kv/n/k?raw=1").Header.Get("Ayder-History"),
		r.text("history", `POST /broker/atomic {"ops":[{"put":{"namespace":"n","key":"x","value":"1"}}]}`),
	}
	r.restart(func() {})
	r.want(200, fmt.Sprintf(atomic, "check", histories[0], ""))
	r.rewind()
	present := r.text("history", "PUT /kv/n/k?cas=1 second")
	for _, lost := range histories {
		r.want(409, "PUT /kv/n/k?cas=2&history="+lost+" x", "cas_mismatch", `"current":2`)
	}
	lost := histories[0]
	r.want(409, "DELETE /kv/n/k?cas=2&history="+lost, "cas_mismatch")
	r.want(412, "PUT /kv/n/k?history="+lost+" x\nIf-Match: \"2\"")
	r.want(200, "GET /kv/n/k?raw=1&history="+lost+"\nIf-None-Match: \"2\"", "second")
	r.want(304, "GET /kv/n/k?raw=1&history="+present+"\nIf-None-Match: \"2\"")
	for kind, more := range map[string]string{"check": "", "delete": "", "put": `,"value":"x"`} {
		r.want(409, fmt.Sprintf(atomic, kind, lost, more), "cas_mismatch")
	}
	r.want(400, "PUT /kv/n/k?history="+present+" x", "history needs cas")
	r.want(200, "PUT /kv/n/k?cas=2&history="+present+" third")
	r.want(200, "DELETE /kv/n/other?cas=1&history="+kept)
}

func TestUpdateStartsOverAfterARestore(t *testing.T) {
	t.Parallel()
	r := startRewound(t)
	r.want(200, "PUT /kv/n/k first")
	r.save()
	r.want(200, "PUT /kv/n/k lost")
	c, err := client.New("http://"+r.addr, client.Options{Token: "dev"})
	testkit.Must(t, err)
	defer c.Close()
	testkit.Must(t, c.KV("n").Update(t.Context(), "k", func(value []byte) ([]byte, error) {
		if string(value) == "lost" {
			r.rewind()
			r.want(200, "PUT /kv/n/k second")
		}
		return append(value, '!'), nil
	}))
	r.want(200, "GET /kv/n/k?raw=1", "second!")
}

func TestABatchOfALostHistoryIsUnknown(t *testing.T) {
	t.Parallel()
	const produce, read = "POST /broker/topics/t/produce x", "GET /broker/consume/t/g/0\nAyder-Min-Batch-Id: "
	r := startRewound(t)
	write := func() string { return r.want(200, produce+"\nAyder-Batch-History: on").Header.Get("Ayder-Batch-Id") }
	kept := write()
	r.save()
	lost := write()
	r.rewind()
	present := write()
	bare := r.want(200, produce).Header.Get("Ayder-Batch-Id")
	if strings.Contains(bare, ".") {
		t.Errorf("a history that nobody has asked for: %s", bare)
	}
	r.want(416, read+lost, "unknown_batch")
	for _, id := range []string{kept, present, bare} {
		r.want(200, read+id)
	}
}

func TestFollowersJudgeTheHistoryOfABatch(t *testing.T) {
	t.Parallel()
	const write, read = "PUT /kv/n/k v\nAyder-Batch-History: on", "GET /kv/n/k\nAyder-Min-Batch-Id: "
	foreign := startRewound(t).want(200, write).Header.Get("Ayder-Batch-Id")
	c := servertest.StartCluster(t, 3, servertest.Options{})
	own := asker{t, c.Follower().Addr()}.want(200, write).Header.Get("Ayder-Batch-Id")
	if !strings.Contains(own, ".") {
		t.Errorf("no history in %s", own)
	}
	for _, n := range c.Nodes {
		asker{t, n.Addr()}.want(200, read+own)
		asker{t, n.Addr()}.want(416, read+foreign, "unknown_batch")
	}
}

func TestAStreamOffsetOfALostHistoryIsGone(t *testing.T) {
	t.Parallel()
	const stream, text = " /v1/stream/s", "\nContent-Type: text/plain"
	const fork = "PUT /v1/stream/f\nStream-Forked-From: /v1/stream/s\nStream-Fork-Offset: "
	r := startRewound(t)
	next := func(status int, request string, texts ...string) string {
		t.Helper()
		return r.want(status, request, texts...).Header.Get("Stream-Next-Offset")
	}
	add := func(data string) string { return next(204, "POST"+stream+" "+data+text) }
	start := next(201, "PUT"+stream+text)
	kept := add("a")
	r.save()
	lost := add("b")
	tag := r.want(200, "GET"+stream+"?offset="+kept).Header.Get("ETag")
	r.restart(func() {})
	if head, read := next(200, "HEAD"+stream), next(200, "GET"+stream); head != lost || read != lost {
		t.Errorf("after a restart %s is %s and %s", lost, head, read)
	}
	later := add("c")
	if !(start < kept && kept < lost && lost < later) {
		t.Errorf("not in order: %s %s %s %s", start, kept, lost, later)
	}

	r.rewind()
	r.want(410, "GET"+stream+"?offset="+lost, "restore")
	present := add("B")
	r.want(200, "GET"+stream+"?offset="+kept+"\nIf-None-Match: "+tag, "B")
	add("C")
	for _, offset := range []string{lost, later} {
		r.want(410, "GET"+stream+"?offset="+offset, "restore")
		r.want(410, "GET"+stream+"?live=sse&offset="+offset)
		r.want(400, fork+offset, "bad_stream_offset")
	}
	bare, _, _ := strings.Cut(present, ".")
	for offset, want := range map[string]string{start: "aBC", kept: "BC", present: "C", bare: "C"} {
		r.want(200, "GET"+stream+"?offset="+offset, want)
	}
	if forked, read := next(201, fork+kept), next(200, "GET /v1/stream/f", "a"); forked != kept || read != kept {
		t.Errorf("a fork at %s ends at %s and %s", kept, forked, read)
	}

	other := startRewound(t)
	other.want(201, "PUT"+stream+" x"+text)
	other.want(410, "GET"+stream+"?offset="+kept)
}
