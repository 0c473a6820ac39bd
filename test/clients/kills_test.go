package clients

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/test/testkit/reverseproxy"
)

// A member is the part of the scenario that is killed. Its arguments are one of these ways, a server and a topic. It
// reads in the group of-TOPIC under a fixed name, so that its successor has the partitions at once, and its session
// outlasts the test. It prints "PARTITION OFFSET" as the last thing that it does with a record. At the value "stuck" it
// first writes that word to its log, and waits for the end of its input.
const (
	inRecords  = "records" // with the library's defaults
	inPages    = "pages"   // with a commit after each page
	inBatches  = "batches" // of memberBatch
	withFields = "fields"  // like inRecords, but it prints "got OFFSET" and what fieldsOf returns

	memberBatch = 5
)

func memberCommand(t *testing.T, language string) []string {
	switch language {
	case "go":
		return []string{proc.Self(t), goMemberArg}
	case "typescript":
		return []string{"node", "member.mjs"}
	}
	return []string{python, "member.py", language}
}

func connectAdmin(t *testing.T, server string) *client.Client {
	admin, err := client.New(server, client.Options{Token: "dev", RetryFor: testkit.HangGuard})
	testkit.Must(t, err)
	t.Cleanup(admin.Close)
	return admin
}

// offsets has the next offset of each of a topic's two partitions.
type offsets [2]int

func (o offsets) covers(other offsets) bool { return o[0] >= other[0] && o[1] >= other[1] }

func (o offsets) sum() int { return o[0] + o[1] }

// span is the records from one place up to another.
type span struct{ from, to offsets }

func (s span) contains(other span) bool {
	for p := range s.from {
		if other.from[p] < other.to[p] && (other.from[p] < s.from[p] || other.to[p] > s.to[p]) {
			return false
		}
	}
	return true
}

// Each member must go on exactly at the group's offsets, and no commit may be ahead of what it has handled. So nothing
// is skipped, and only what was not committed comes again.
func TestKilledMembers(t *testing.T) {
	begin(t)
	s := servertest.Start(t, servertest.Options{})
	admin := connectAdmin(t, s.Addr)
	var running sync.WaitGroup // They mostly wait.
	all := []string{inRecords, inPages, inBatches}
	for language, ways := range map[string][]string{
		"go": all, "python": all, "asyncio": testkit.BriefOrLong(all[:1], all), "typescript": all,
	} {
		running.Go(func() {
			for _, way := range ways {
				t.Run(language+"/"+way, func(t *testing.T) {
					killing{t, admin, s.Addr, language, way, language + "-" + way}.run()
				})
			}
		})
	}
	running.Wait()
}

type killing struct {
	*testing.T
	admin                        *client.Client
	server, language, way, topic string
}

func (k killing) run() {
	random := testkit.Random(k.T)
	testkit.Must(k, k.admin.CreateTopic(k.Context(), k.topic, len(offsets{})))
	stop := k.produceSteadily()
	for range testkit.BriefOrLong(1, 30) {
		m := k.startMember()
		goal := m.from.sum() + 1 + random.IntN(40)
		m.awaitThat("it handles records", func() bool { return m.handled().sum() >= goal })
		time.Sleep(time.Duration(random.IntN(250_000)) * time.Microsecond)
		m.kill()
	}
	m := k.startMember()
	end := stop()
	m.awaitThat("it commits all without a further message", func() bool { return k.committed() == end })

	const before = 2
	page := []client.Message{{}, {}, {Value: []byte("stuck")}, {}}
	_, err := k.admin.ProduceBatch(k.Context(), k.topic, page, client.ToPartition(0))
	testkit.Must(k, err)
	m.awaitThat("it is stuck", func() bool { return strings.Contains(m.log.String(), "stuck") })
	if k.way == inRecords {
		m.awaitThat("it commits what it has handled", func() bool { return k.committed()[0] == end[0]+before })
	}
	m.kill()
	if k.way != inRecords && !testkit.Long() {
		return
	}

	m = k.startMember()
	testkit.Must(k, m.input.Close())
	end[0] += len(page)
	m.awaitThat("it commits the rest", func() bool { return k.committed() == end })
	m.kill()
}

// produceSteadily returns a function that stops it, and returns the topic's end.
func (k killing) produceSteadily() (stop func() offsets) {
	var end offsets
	var running sync.WaitGroup
	going, cancel := context.WithCancel(k.Context())
	running.Go(func() {
		messages := make([]client.Message, 3)
		for p := 0; going.Err() == nil; p = 1 - p {
			_, err := k.admin.ProduceBatch(context.Background(), k.topic, messages, client.ToPartition(p))
			if err != nil {
				k.Error(err)
				return
			}
			end[p] += len(messages)
			time.Sleep(10 * time.Millisecond)
		}
	})
	k.Cleanup(running.Wait)
	return func() offsets {
		cancel()
		running.Wait()
		return end
	}
}

func (k killing) committed() (committed offsets) {
	var group struct {
		Partitions []struct {
			Partition int
			Offset    int `json:"committed_offset"`
		}
	}
	r, err := testkit.Ask(k.server, "GET", "/broker/groups/of-"+k.topic, nil)
	testkit.Must(k, err)
	if r.ErrorCode() != "unknown_group" {
		testkit.Must(k, testkit.Succeeded(r, r.JSON(&group)))
	}
	for _, p := range group.Partitions {
		committed[p.Partition] = p.Offset
	}
	return committed
}

// member is one process, with a proxy of its own.
type member struct {
	killing
	*program
	from  offsets
	front *httptest.Server
	// output is a file, because a pipe might not have been read yet when a commit arrives.
	output string

	pagesMu sync.Mutex
	pages   []span
}

func (k killing) startMember() *member {
	m := &member{killing: k, from: k.committed(), output: filepath.Join(k.TempDir(), "output")}
	testkit.Must(k, os.WriteFile(m.output, nil, 0o600))
	proxy := reverseproxy.New(k.server)
	proxy.ModifyResponse = m.notePage
	m.front = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		if strings.HasSuffix(r.URL.Path, "/commit") {
			m.checkCommit(body)
		}
		if !strings.HasSuffix(r.URL.Path, "/poll") {
			r = r.WithContext(k.Context()) // Closing the proxy then waits for the effect, even after a kill.
		}
		proxy.ServeHTTP(w, r)
	}))
	k.Cleanup(m.front.Close)
	redirect := []string{"sh", "-c", `exec "$@" >"$0"`, m.output}
	argv := slices.Concat(redirect, memberCommand(k.T, k.language), []string{k.way, m.front.URL, k.topic})
	m.program = start(k.T, nil, argv...)
	m.program.name = k.language
	return m
}

// handled also checks that the records follow each other from where the member should have begun.
func (m *member) handled() offsets {
	text, err := os.ReadFile(m.output)
	if err != nil {
		m.Error(err)
	}
	next := m.from
	for line := range strings.Lines(string(text[:bytes.LastIndexByte(text, '\n')+1])) {
		p := slices.Index([]string{fmt.Sprintln(0, next[0]), fmt.Sprintln(1, next[1])}, line)
		if p < 0 {
			m.Errorf("it began at %v and was at %v, but has handled %s", m.from, next, line)
			break
		}
		next[p]++
	}
	return next
}

func (m *member) checkCommit(body []byte) {
	var commit struct {
		Offsets []struct{ Partition, Offset int }
	}
	if err := json.Unmarshal(body, &commit); err != nil {
		m.Errorf("%v: %s", err, body)
	}
	handled := m.handled()
	for _, o := range commit.Offsets {
		if o.Offset > handled[o.Partition] {
			m.Errorf("it has handled up to %v, and commits %s", handled, body)
		}
	}
}

func (m *member) notePage(r *http.Response) error {
	if !isPage(r) || m.way != inPages { // The other ways get streams.
		return nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	replaceBody(r, string(body))
	if got := r.Header.Get("Content-Type"); got != binaryPage {
		m.Errorf("a page is %s", got)
		return nil
	}
	const headBytes, rowBytes = 8, 32
	count, size := binary.LittleEndian.Uint32(body), binary.LittleEndian.Uint32(body[4:])
	var rest struct {
		Partitions []struct {
			Partition, Count int
			Next             int `json:"next_offset"`
		}
	}
	err = json.Unmarshal(body[headBytes+size+rowBytes*count:], &rest)
	var page span
	for _, p := range rest.Partitions {
		page.from[p.Partition] = p.Next - p.Count
		page.to[p.Partition] = p.Next
	}
	m.pagesMu.Lock()
	defer m.pagesMu.Unlock()
	m.pages = append(m.pages, page)
	return err
}

func (m *member) awaitThat(what string, ok func() bool) {
	m.Helper()
	testkit.Eventually(m.T, what, func() bool { return m.Failed() || m.result.Load() != nil || ok() })
	if m.Failed() || m.result.Load() != nil {
		m.Fatalf("it has failed or ended before %s", what)
	}
}

// kill judges the records that will come again.
func (m *member) kill() {
	m.Helper()
	testkit.Must(m.T, m.process.Kill())
	testkit.Eventually(m.T, "it ends", func() bool { return m.result.Load() != nil })
	m.front.Close()
	again := span{m.committed(), m.handled()}
	count := again.to.sum() - again.from.sum()
	inOnePage := slices.ContainsFunc(m.pages, func(page span) bool { return page.contains(again) })
	switch {
	case !again.to.covers(again.from) || !again.from.covers(m.from):
		m.Fatalf("it began at %v and has handled up to %v, but the group is at %v", m.from, again.to, again.from)
	case m.way == inBatches && count > memberBatch:
		m.Fatalf("more than a batch comes again: %v", again)
	case m.way == inPages && count > 0 && !inOnePage:
		m.Fatalf("more than a page comes again: %v of %v", again, m.pages)
	}
}
