//go:build sim

package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"time"

	"ayder/client"
	"ayder/internal/health"
)

// farSite returns the centre. If that is not there yet, it starts it, and the proxy through which links reach it.
func (w *world) farSite() *site {
	if w.centre != nil {
		return w.centre
	}
	w.centre = w.newSite("centre", centrePort, 1)
	p := w.centre.run("proxy", func(*client.Client) error {
		proxy := &rudeProxy{world: w}
		if oneIn(2) {
			proxy.oneIn = pick(10, 50)
		}
		return http.ListenAndServe(fmt.Sprint(":", proxyPort), proxy)
	})
	for _, s := range w.sites() {
		s.restartAtFork(p)
	}
	return w.centre
}

// rudeProxy loses requests, loses and tears answers, and sends earlier requests again.
type rudeProxy struct {
	*world
	oneIn     int // of the requests; 0: none
	transport http.Transport
	recent    []func() (*http.Response, error)
}

func (p *rudeProxy) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the sender has given up
	}
	send := func() (*http.Response, error) {
		q := r.Clone(ctx)
		q.RequestURI, q.Body = "", io.NopCloser(bytes.NewReader(body))
		q.URL.Scheme, q.URL.Host = "http", p.centre.founders[0].addr()
		return p.transport.RoundTrip(q)
	}
	p.recent = append(p.recent[max(len(p.recent)-8, 0):], send)
	fault := ""
	if p.oneIn > 0 && p.writing && oneIn(p.oneIn) {
		fault = pick("request", "answer", "tear", "replay", "replay")
	}
	if fault == "request" {
		panic(http.ErrAbortHandler)
	}
	again := pick(p.recent...)
	if fault == "replay" {
		go func() {
			if response, err := again(); err == nil {
				p.note("the proxy has sent a request again: %s, %v", response.Status, response.Body.Close())
			}
		}()
	}
	response, err := send()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || fault == "answer" {
		panic(http.ErrAbortHandler)
	}
	maps.Copy(out.Header(), response.Header)
	out.WriteHeader(response.StatusCode)
	if fault == "tear" {
		answer = answer[:len(answer)/2]
	}
	_, _ = out.Write(answer) // the link sends again what has had no answer
}

// linkPush sends the orders to the centre, and a topic whose deletions overtake the link.
func linkPush(w *world) {
	centre := w.farSite()
	centre.createTopic("orders", 1+rand.N(5))
	w.main.do("PUT", "/broker/links/out", `{"remote":"centre","push":"orders"}`)
	centre.watchGrowth("link-push", "orders")
	w.atEnd("the link to the centre", func() error { return w.orders.checkCopy(centre, "out") })
	if lossy := w.lossyTopics(); len(lossy) > 0 && lossy[0].name == "retention.keep" {
		w.main.do("PUT", "/broker/links/"+lossyGroup, fmt.Sprintf(`{"remote":"centre","push":%q}`, lossy[0].name))
		made := time.Now()
		w.atEnd("the link of a lossy topic", func() error { return checkLossyCopy(w, lossy[0], made) })
	}
}

func linkPull(w *world) {
	commands := w.farSite().newLedger("commands")
	w.centre.run("commander", commands.produce("commander"))
	w.main.do("PUT", "/broker/links/in", `{"remote":"centre","pull":"commands"}`)
	w.main.watchGrowth("link-pull", "commands")
	w.atEnd("the link from the centre", func() error { return commands.checkCopy(w.main, "in") })
}

// edge is a writer whose link is on only now and then. For a while it deletes the messages of some partitions before
// they are sent. Each time the link is on, all that the writer has never deleted must arrive. A link
// does not go back for a message that it has counted as lost, and that a restore has brought back.
func edge(w *world) {
	const partitions, backlog = 6, 60
	var deleting []int
	deleted := map[*message]bool{}
	forks := -1
	w.farSite()
	w.main.newWriter("edge", func(w *writer) { w.create("samples", partitions, keepsAll, "") }, func(w *writer) {
		samples := make([]change, 1+rand.N(partitions))
		if forks != w.forks || oneIn(30) { // It has been away.
			forks = w.forks
			deleting = rand.Perm(partitions)[:partitions/2]
			samples = make([]change, backlog)
		}
		for i := range samples {
			samples[i] = w.append("samples", rand.N(partitions), w.upTo(20))
		}
		w.atomic(samples...)
		for _, i := range deleting {
			messages := w.now.partition("samples", i).messages
			for _, m := range messages {
				deleted[m] = true
			}
			w.raiseFloor("samples", i, len(messages))
		}
		w.sendAll("samples", deleted)
		w.pause(time.Second)
	})
}

// sendAll turns a topic's link on, waits for the messages, and pauses it again.
func (w *writer) sendAll(topic string, deleted map[*message]bool) {
	path := "/broker/links/" + w.name
	settings := func(paused bool) string {
		return fmt.Sprintf(`{"remote":"centre","push":%q,"paused":%v}`, w.named(topic), paused)
	}
	w.await("the link of "+w.name, func() error {
		if err := call(w.client, "PUT", path, settings(false), nil); err != nil { // an earlier pause may arrive late
			return err
		}
		time.Sleep(time.Second/4 + 4*w.distance)
		counts, err := w.centre.view().count(w.named(topic))
		if err != nil {
			return err
		}
		for i, p := range w.now.topics[topic].partitions {
			for offset, m := range p.messages {
				if n := counts[m]; (n == 0 && !deleted[m]) || (n > 1 && !w.had(forkFaults...)) {
					return fmt.Errorf("%v, at offset %d of partition %d, has arrived %d times", m, offset, i, n)
				}
			}
		}
		return nil
	})
	w.site.do("PUT", path, settings(true))
}

var divergedLink = regexp.MustCompile(`the link (\S+) is failing: the source does not continue what was copied`)

// resumeIfDiverged does what the manual says for a link that cannot tell where the histories part, as after the
// restore of an old backup. The operator accepts duplicates.
func (s *site) resumeIfDiverged(p health.Problem) {
	name := divergedLink.FindStringSubmatch(p.Reason)
	if name == nil {
		return
	}
	if len(s.main.forks)+len(s.centre.forks) == 0 {
		s.found("a link has diverged without a fork: %s", p.Reason)
	}
	s.resumed[name[1]] = true
	s.note("the resume: %v", call(s.admin(), "POST", "/broker/links/"+name[1]+"/resume", `{"offset":0}`, nil))
}

// checkCopy demands each message once and in the order of its partition. One that a fork of the source has taken back
// may be written there again, and then arrives twice.
func (l *ledger) checkCopy(to *site, link string) error {
	copied, err := to.view().topic(l.topic)
	if err != nil {
		return err
	}
	counts, places := map[*message]int{}, map[*message]client.Position{}
	for i, p := range copied {
		for offset, m := range p.messages {
			counts[m]++
			places[m] = client.Position{Partition: i, Offset: uint64(offset)}
		}
	}
	certain := func(m *message) bool {
		return !l.resumed[link] && (l.keeps(l.attempts[m].receipt) || !l.forkedSince(m.sent))
	}
	if err := l.delivered(counts, certain); err != nil {
		return err
	}
	return l.inOrder(func(earlier, later *message) bool {
		a, b := places[earlier], places[later]
		return !certain(earlier) || !certain(later) || (a.Partition == b.Partition && a.Offset < b.Offset)
	})
}

// checkLossyCopy demands that the link counts exactly the messages that have not arrived. It need not count those whose
// deletion had begun when it was made, because it begins at the earliest message.
func checkLossyCopy(w *world, t followed, made time.Time) error {
	var link struct{ Lost int }
	counts, err := w.centre.view().count(t.name)
	if err = errors.Join(err, call(w.main.admin(), "GET", "/broker/links/"+lossyGroup, "", &link)); err != nil {
		return err
	}
	missing, goneBefore := 0, 0
	for _, p := range t.partitions() {
		for _, m := range p.messages {
			if (counts[m] > 1 && !w.resumed[lossyGroup]) || (counts[m] == 0 && !m.mayBeGone(time.Now())) {
				return fmt.Errorf("%v has arrived %d times", m, counts[m])
			}
			missing += 1 - counts[m]
			if counts[m] == 0 && m.mayBeGone(made) {
				goneBefore++
			}
		}
	}
	if (link.Lost < missing-goneBefore || link.Lost > missing) && !w.had(forkFaults...) {
		return fmt.Errorf("%d messages are missing, and the link counts %d as lost", missing, link.Lost)
	}
	return nil
}
