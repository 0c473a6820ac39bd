package integration

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/broker/problem"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// historyRig is a site with the topic t, whose readers outlast a restore.
type historyRig struct{ *linkSite }

// historyAnswer is what these tests need of a page, a poll or a refusal.
type historyAnswer struct {
	Error, History, Cursor string
	EarliestCursor         string `json:"earliest_cursor"`
	Generation             uint64
	Messages               []struct{ Value string }
	Partitions             []struct{ History string }
	Resets                 []problem.Reset
}

func (a historyAnswer) String() string {
	words := strings.Fields(a.Error)
	for _, r := range a.Resets {
		words = append(words, fmt.Sprintf("%s:%d>%d", r.Reason, r.From, r.To))
	}
	for _, m := range a.Messages {
		words = append(words, m.Value)
	}
	return strings.Join(words, " ")
}

func startHistoryRig(t *testing.T, nodes int, args ...string) historyRig {
	t.Parallel()
	r := historyRig{startLinkSite(t, nodes, args...)}
	r.createTopic("t", 1)
	return r
}

func (r historyRig) send(words string) {
	for word := range strings.FieldsSeq(words) {
		r.must("POST", "/broker/topics/t/produce?partition=0", word)
	}
}

// want makes a request, and compares its error, resets and messages.
func (r historyRig) want(want, method, target, body string) (a historyAnswer) {
	r.t.Helper()
	answer := r.ask(method, target, body)
	testkit.Must(r.t, answer.JSON(&a))
	if a.String() != want {
		r.t.Fatalf("%s %s %s: %q, want %q", method, target, body, a, want)
	}
	return a
}

func (r historyRig) commit(want, group string, offset int, more string) {
	r.t.Helper()
	const body = `{"topic":"t","partition":0,"group":%q,"offset":%d%s}`
	r.want(want, "POST", "/broker/commit", fmt.Sprintf(body, group, offset, more))
}

// events returns an event stream up to its first message.
func (r historyRig) events(m int, path, lastID string) string {
	request, err := http.NewRequest("GET", "http://"+r.machines[m].Addr+path, nil)
	testkit.Must(r.t, err)
	request.URL.RawQuery = strings.TrimPrefix(request.URL.RawQuery+"&limit=1", "&")
	request.SetBasicAuth("", "dev")
	request.Header.Set("Accept", "text/event-stream")
	request.Header.Set("Last-Event-ID", lastID)
	request.Close = true
	answer, err := http.DefaultClient.Do(request)
	testkit.Must(r.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	testkit.Must(r.t, err)
	return string(text)
}

// markedBackup is the disks as ayder restore would leave them.
func (r historyRig) markedBackup() []*aoftest.MemFS {
	var index, timeMs uint64
	for _, m := range r.machines {
		index, timeMs = max(index, m.Broker().Applied()), max(timeMs, m.Broker().NowMs())
	}
	end := fmt.Appendf(nil, "%d %d\n", index, timeMs)
	disks := r.backup()
	for _, disk := range disks {
		testkit.Must(r.t, aof.WriteAtomically(disk, filepath.Join(servertest.Dir, "restored.to"), end))
	}
	return disks
}

const (
	onePartition  = "/broker/consume/t/g/0"
	allPartitions = "/broker/consume/t/g"
)

func TestPositionsGoBackToARestore(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct{ nodes, loops int }{{1, 1}, {1, 4}, {3, 2}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			r := startHistoryRig(t, c.nodes, "--loops", fmt.Sprint(c.loops), "--shards", fmt.Sprint(c.loops))
			r.send("a b")
			early := r.want("a", "GET", onePartition+"?limit=1&consistency=leader", "")
			disks := r.markedBackup()
			r.send("c")
			r.backup() // The restore takes back a whole epoch too.
			r.send("d")
			page := r.want("a b c d", "GET", onePartition+"?consistency=leader", "")
			whole := r.want("a b c d", "GET", allPartitions+"?consistency=leader", "")
			r.restore(disks)
			r.send("w x y")
			r.backup()
			r.send("z")

			at := func(offset int, a historyAnswer) string {
				return fmt.Sprintf("%s?consistency=leader&offset=%d&history=%s", onePartition, offset, a.History)
			}
			r.want("b w x y z", "GET", at(1, early), "")
			r.want("w x y z", "GET", at(2, page), "")
			r.want("diverged restored:4>2", "GET", at(4, page), "")
			r.want("y z", "GET", onePartition+"?consistency=leader&offset=4", "")
			gone := r.want("cursor_gone restored:4>2", "GET", allPartitions+"?cursor="+whole.Cursor, "")
			r.want("w x y z", "GET", allPartitions+"?consistency=leader&cursor="+gone.EarliestCursor, "")
			r.want("cursor_gone restored:4>2", "GET", "/feed/t?token=1-1&partition=0&cursor=1-0-4."+page.History, "")
			r.want("cursor_gone restored:4>2", "GET", "/feed/t?n=1&cursor0=1-0-4."+page.History, "")

			history := fmt.Sprintf(`,"history":%q`, page.History)
			r.commit("diverged restored:3>2", "g", 3, history)
			r.want("diverged restored:4>2", "POST", "/broker/groups/g/commit",
				`{"offsets":[{"topic":"t","partition":0,"offset":4`+history+`}]}`)
			r.want("diverged restored:4>2", "POST", "/broker/atomic",
				`{"ops":[{"commit":{"group":"g","topic":"t","partition":0,"offset":4`+history+`}}]}`)
			r.commit("", "g", 2, history)

			ids := map[string]string{onePartition: "1-0-4." + page.History, allPartitions: whole.Cursor}
			for m := range r.machines {
				for path, id := range ids {
					text := ""
					testkit.Eventually(t, "a node that knows its leader", func() bool {
						text = r.events(m, path, id)
						return strings.Contains(text, `"value"`)
					})
					if !strings.Contains(text, `"restored","from":4,"to":2}`) ||
						!strings.Contains(text, `"value":"w"`) {
						t.Errorf("%s on node %d: %s", path, m, text)
					}
				}
			}
		})
	}
}

func TestAPositionOfAnotherBranchOrServerStartsOver(t *testing.T) {
	r := startHistoryRig(t, 1)
	r.send("a")
	first := r.markedBackup()
	r.send("b c")
	second := r.markedBackup()
	r.restore(first)
	r.send("x")
	seen := r.want("a x", "GET", onePartition, "").History
	r.restore(second)
	r.want("diverged recreated:2>0", "GET", onePartition+"?offset=2&history="+seen, "")

	cursor := r.want("a b c", "GET", allPartitions, "").Cursor
	r.wipe()
	r.createTopic("t", 1)
	r.send("p q r s")
	r.want("cursor_gone recreated:3>0", "GET", allPartitions+"?cursor="+cursor, "")
}

func TestASecondRollbackToASnapshotSkipsNothing(t *testing.T) {
	r := startHistoryRig(t, 1)
	r.send("a")
	monday := r.backup()
	r.send("b c d")
	tuesday := r.backup()
	r.restore(monday)
	r.send("x")
	seen := r.want("a x", "GET", onePartition, "").History
	r.restore(tuesday)
	r.want("diverged restored:2>0", "GET", onePartition+"?offset=2&history="+seen, "")
}

func TestARestoreRepeatsNoID(t *testing.T) {
	r := startHistoryRig(t, 1)
	ids := func(group string) (jobs, events []struct{ ID string }) {
		var taken struct{ Messages []struct{ ID string } }
		testkit.Must(t, r.must("POST", "/broker/queues/t/"+group+"/take?limit=9", "").JSON(&taken))
		testkit.Must(t, r.must("GET", "/cloudevents/t?partition=0&offset=0", "").JSON(&events))
		return taken.Messages, events
	}
	r.send("a")
	disks := r.markedBackup()
	r.send("b")
	jobs, events := ids("before")
	if problems := r.must("GET", "/admin/problems", "").Body; strings.Contains(string(problems), "restored") {
		t.Errorf("before the restore: %s", problems)
	}
	r.restore(disks)
	r.send("x")
	newJobs, newEvents := ids("after")
	if jobs[0] != newJobs[0] || jobs[1] == newJobs[1] {
		t.Errorf("jobs: %v, then %v", jobs, newJobs)
	}
	if events[1].ID != "t@1/0/1" || events[0] != newEvents[0] || events[1] == newEvents[1] {
		t.Errorf("events: %v, then %v", events, newEvents)
	}
	if problems := string(r.must("GET", "/admin/problems", "").Body); !strings.Contains(problems, `"restored":1`) {
		t.Errorf("after the restore: %s", problems)
	}
}

func TestARestoreIsNoticedAfterItsForkIsDeleted(t *testing.T) {
	r := startHistoryRig(t, 1)
	disks := r.backup()
	r.send("a b")
	seen := r.want("a b", "GET", onePartition, "").History
	r.restore(disks)
	r.send("x y z")
	r.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":2}`)
	r.want("diverged restored:2>2", "GET", onePartition+"?offset=2&history="+seen, "")
}

// The libraries of 0.3.0 and 0.4.0 send no history.
func TestAMemberWithoutAHistoryIsFencedAfterARestore(t *testing.T) {
	for name, marked := range map[string]bool{"restored": true, "copied back": false} {
		t.Run(name, func(t *testing.T) {
			r := startHistoryRig(t, 1)
			joined := r.want("", "POST", "/broker/groups/g/join", `{"member":"m","topics":["t"],"session_ms":300000}`)
			member := fmt.Sprintf(`,"member":"m","generation":%d`, joined.Generation)
			poll := fmt.Sprintf("/broker/groups/g/poll?member=m&generation=%d", joined.Generation)
			r.send("a")
			r.want("a", "GET", poll, "")
			disks := r.backup()
			r.commit("", "g", 1, member) // A restart alone fences nobody.
			if marked {
				disks = r.markedBackup()
			}
			r.send("b")
			r.want("b", "GET", poll, "")
			r.restore(disks)
			r.send("x y")
			if marked {
				r.backup()
			}
			r.commit("fenced restored:2>1", "g", 2, member)
			r.want("fenced restored:2>1", "POST", poll, `{"offsets":[{"topic":"t","partition":0,"offset":2}]}`)
			r.want("x y", "POST", poll, `{"offsets":[{"topic":"t","partition":0,"offset":1}]}`)
			r.commit("", "g", 3, member)
		})
	}
}

func TestABareCommitIsJudgedByTheGroupsReads(t *testing.T) {
	r := startHistoryRig(t, 1)
	r.send("a")
	r.restore(r.markedBackup())
	r.send("x y")
	r.commit("", "g", 1, "")
	for _, group := range []string{"g", "g", "elsewhere"} {
		r.commit("diverged restored:2>1", group, 2, "")
	}
	r.want("x y", "GET", onePartition, "")
	r.commit("", "g", 2, "")
	r.machines[0].Pass(time.Minute)
	r.commit("", "elsewhere", 2, "")
	r.machines[0].Pass(24 * time.Hour)
	r.commit("", "late", 2, "")

	r.must("DELETE", "/broker/topics/t", "")
	r.createTopic("t", 1)
	r.send("p q r")
	r.commit("diverged recreated:3>0", "g", 3, "")
	r.commit("", "new", 3, "")
	r.want("p q r", "GET", allPartitions, "")
	r.commit("", "g", 3, "")
}

func TestAGroupsNextReadSaysWhatWasDeleted(t *testing.T) {
	r := startHistoryRig(t, 1)
	r.send("a b c d")
	r.commit("", "g", 1, "")
	r.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":3}`)
	r.want("", "POST", "/broker/groups/g/join", `{"member":"m","topics":["t"]}`)
	for _, path := range []string{onePartition, allPartitions, "/broker/groups/g/poll?member=m"} {
		r.want("deleted:1>3 d", "GET", path, "")
	}
	for _, path := range []string{onePartition, allPartitions} {
		if text := r.events(0, path, ""); !strings.Contains(text, `"deleted","from":1,"to":3}`) {
			t.Errorf("%s: %s", path, text)
		}
	}
	r.want("d", "GET", "/broker/consume/t/new/0", "")
	r.want("d", "GET", allPartitions+"?offset=earliest", "")
	r.commit("", "g", 3, "")
	r.want("d", "GET", onePartition, "")
}

// Its messages are in no frame, so they have no time by which to tell that they are from after the upgrade.
func TestARocketTopicsFeedHasAHistory(t *testing.T) {
	r := startHistoryRig(t, 1)
	r.must("POST", "/broker/topics", `{"name":"r","partitions":1,"mode":"rocket"}`)
	r.must("POST", "/broker/topics/r/produce?partition=0", "a")
	history := r.want("a", "GET", "/broker/consume/r/g/0", "").History
	r.wantText("/feed/r?token=2-1&partition=0&cursor=_first", "."+history+`"`)
}
