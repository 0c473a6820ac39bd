package e2e

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ayder/aof"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// A server on a log from which a cut has taken commands, or the last messages of a partition. What was lost had given
// out ids and offsets that clients and later commands still know, and none of them may come to mean something else.
// The helpers are in repair_test.go.

// crashAndCut kills the server, damages the first frame that has the text, gives it up, and starts the server again.
func (r repairTest) crashAndCut(text, want string) {
	r.Helper()
	r.put("y z") // they prove that the frames before were durable
	testkit.Must(r.T, r.server.Kill())
	flipText(r.T, r.server.Dir, text)
	r.repair(0, want, "--cut")
	r.start()
}

func TestCutKeepsAPipelineOutOfTheNextTopic(t *testing.T) {
	r := newRepairTest(t)
	r.must("POST", "/broker/topics", `{"name":"in","partitions":1}`)
	r.must("POST", "/broker/topics", `{"name":"results","partitions":1}`)
	r.must("POST", "/broker/pipelines", `{"name":"p","into":"results","query":{"source":{"topic":"in"},
		"filter":[{"field":"word","op":"ne","value":""}]}}`)
	r.crashAndCut("results", "")
	r.must("POST", "/broker/topics", `{"name":"payments","partitions":1}`)
	r.stopped()
	r.start()
	r.c.MustProduce(t, "in", 0, []byte(`{"word":"a"}`))
	r.piped("p")
	if a := r.must("GET", "/broker/consume/payments/g/0", ""); !bytes.Contains(a.Body, []byte(`"count":0`)) {
		t.Errorf("%s", a.Body)
	}
}

func TestCutLeavesLongPollsWaiting(t *testing.T) {
	r := newRepairTest(t)
	r.must("POST", "/broker/topics", `{"name":"idle","partitions":1}`)
	r.put("apples")
	r.crashAndCut("apples", "topic idle partition 0 offsets 0 and later")
	r.must("POST", "/broker/groups/g/join", `{"member":"m","topics":["idle"],"session_ms":300000}`)
	r.must("GET", "/broker/groups/g/poll?member=m", "")
	for _, path := range []string{"/broker/groups/g/poll?member=m&", "/broker/consume/idle/h/0?"} {
		began := time.Now()
		a := r.must("GET", path+"wait_ms=300", "")
		if time.Since(began) < 200*time.Millisecond {
			t.Errorf("%s did not wait: %s", path, a.Body)
		}
	}
}

// The watcher has seen a value that is gone now.
func TestCutResetsWatchers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, where := range []string{"before the checkpoint", "after it"} {
		t.Run(where, func(t *testing.T) {
			r := newRepairTest(t)
			r.must("PUT", "/kv/n/k", "apples")
			if where != "after it" {
				r.stopped()
				r.start()
			}
			r.crashAndCut("apples", "key")
			r.must("PUT", "/kv/n/a", "1")
			r.must("PUT", "/kv/n/b", "2")
			q, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+r.server.Addr+"/kv/n?watch=1", nil)
			testkit.Must(t, err)
			q.Header = http.Header{"Authorization": {"Bearer dev"}, "Last-Event-Id": {"0"}}
			a, err := http.DefaultClient.Do(q)
			testkit.Must(t, err)
			defer a.Body.Close()
			lines := bufio.NewScanner(a.Body)
			for lines.Scan() && !bytes.HasPrefix(lines.Bytes(), []byte("event:")) {
			}
			if lines.Text() != "event: reset" {
				t.Errorf("the watch goes on with %q: %v", lines.Text(), lines.Err())
			}
		})
	}
}

func TestCutNamesALostSchema(t *testing.T) {
	r := newRepairTest(t)
	for _, name := range []string{"Order", "Payment"} {
		text := `{"type":"record","name":"` + name + `","fields":[{"name":"id","type":"long"}]}`
		r.must("POST", "/broker/schemas", fmt.Sprintf(`{"type":"avro","schema_text":%q}`, text))
	}
	r.crashAndCut("Order", "lost: schema 1;")
}

// newest returns the path of the file of that pattern that has the highest index.
func newest(t *testing.T, dir, pattern string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(paths) == 0 {
		t.Fatalf("no %s in %s: %v", pattern, dir, err)
	}
	return paths[len(paths)-1]
}

// The frames that a cut adds must not be older than the state that they carry, or they look like another history.
func TestRepairKnowsTheBackupOfALogWhoseEndWasCut(t *testing.T) {
	r := newRepairTest(t)
	r.put("a")
	time.Sleep(5 * time.Millisecond)
	r.put("b")
	r.stopped()
	r.rot("b")
	r.repair(0, "offsets 1 to 1", "--cut")
	added := newest(t, r.server.Dir, "*.aof")
	r.start()
	r.put("c d e")
	r.backup()
	testkit.Must(t, r.server.Kill())
	flipBit(t, added, 4096+64+20)
	r.repair(0, "nothing is lost", "--from", r.dest)
}

// Nothing else proves that the last frame was acknowledged.
func TestADamagedCheckpointShowsThatTheLogWasLonger(t *testing.T) {
	r := newRepairTest(t)
	r.put("a b")
	r.stopped()
	r.rot("b")
	flipBit(t, newest(t, r.server.Dir, "*.ckp"), 70)
	if _, err := aof.OpenOffline(aof.Options{Dir: r.server.Dir}, nil); !errors.Is(err, aof.ErrDamaged) {
		t.Fatal("a server would start: ", err)
	}
	r.tool(3, "ends before its newest checkpoint", "check", r.server.Dir)
	r.repair(0, "topic t partition 0 offsets 1 and later", "--cut")
	r.start()
	r.has(r.c, "0a")
}

func TestACheckpointOfAnotherLogShowsNoLoss(t *testing.T) {
	r := newRepairTest(t)
	r.put("a")
	r.stopped()
	s := proc.Run(t, proc.Options{})
	other := repairTest{onServer(t, s)}
	other.must("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	other.put("x y")
	other.stopped()
	foreign := newest(t, s.Dir, "*.ckp")
	testkit.Must(t, os.Rename(foreign, filepath.Join(r.server.Dir, filepath.Base(foreign))))
	r.repair(0, "nothing is lost")
	r.start()
	r.has(r.c, "0a")
}

// onStream sends text to the Durable Stream "chat".
func (r repairTest) onStream(method, query, text string) testkit.Response {
	r.Helper()
	c := r.server.Connect(r)
	defer c.Close()
	c.Header += "Content-Type: text/plain\r\n"
	return c.MustDo(r, method, "/v1/stream/chat"+query, text)
}

func TestCutCostsAStreamOnlyWhatIsLost(t *testing.T) {
	r := newRepairTest(t)
	r.onStream("PUT", "", "before ")
	at := r.onStream("POST", "", "rotten ").Header.Get("Stream-Next-Offset")
	r.onStream("POST", "", "after")
	r.crashAndCut("rotten", "1 of the appends to stream chat")
	for query, want := range map[string]string{"": "before after", "?offset=" + at: "after"} {
		if got := r.onStream("GET", query, ""); string(got.Body) != want {
			t.Errorf("%s, want %s", got.Body, want)
		}
	}
}

// What is lost is the end of all streams' records, in the middle of the log.
func TestStreamsGoOnAfterTheirLastRecordIsCut(t *testing.T) {
	r := newRepairTest(t)
	r.onStream("PUT", "", "before ")
	r.onStream("POST", "", "rotten ")
	r.put("a")
	r.bulk(10, 900<<10)
	r.crashAndCut("rotten", "1 of the appends to stream chat")
	r.onStream("POST", "", "after")
	testkit.Must(t, r.server.Kill())
	r.start()
	if got := r.onStream("GET", "", ""); string(got.Body) != "before after" {
		t.Errorf("%s", got.Body)
	}
}

func TestCutCountsWhatAGroupLoses(t *testing.T) {
	r := newRepairTest(t)
	r.put("a")
	r.must("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":1}`)
	r.put("b c d")
	r.stopped()
	r.rot("a c")
	r.repair(0, "lost: topic t partition 0 offsets 2 to 2", "--cut")
	r.start()
	r.must("POST", "/broker/commit", `{"topic":"t","group":"g","partition":0,"offset":4}`)
	for path, want := range map[string]string{"/broker/groups/g": `"lost":1,`, "/admin/problems": `"group_loss":1`} {
		if a := r.must("GET", path, ""); !bytes.Contains(a.Body, []byte(want)) {
			t.Errorf("%s: %s", path, a.Body)
		}
	}
}
