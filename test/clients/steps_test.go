package clients

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// A step is a part of the scenario that ordinary programs meet without any failure of the server. The scenario's
// programs run one if their arguments are "step", its name, a server and a topic. The topic has one partition, and the
// value of each message begins with its number N. The group is of-TOPIC.
type step struct {
	name     string
	program  string // if it is that of another step
	messages int
	padding  int
	prints   string // if it is empty, the program must print every number, after any word
}

const (
	limitedToken = "limited"
	lineSpeed    = 64_000 // bytes a second
)

var steps = []step{
	// Batches of 5 until the end, with a wait of a minute. The body fails at the second, and the loop is run again.
	{name: "sink", messages: 12, prints: "stored 0 1 2 3 4\nfailed 5 6 7 8 9\nstored 5 6 7 8 9\nstored 10 11\n"},
	// It consumes until the end with a session of a second, and computes for 250 ms on each message.
	{name: "compute", messages: 8},
	// The same without computing, over a slow line.
	{name: "slow", messages: 150, padding: 1000},
	// The same on a fast line, where it is removed from its group again and again, as after stalls.
	{name: "removed", program: "slow", messages: 60, padding: 1000},
	// A worker of the group "workers" has 16 slots, retries for half a second, and has a token with a rate limit. It
	// stops when its input ends.
	{name: "limited", messages: 40},
	// It takes one message, commits it in an atomic request, and starts again, until there is none.
	{name: "atomic", messages: 5, prints: "booked 0\nbooked 1\nbooked 2\nbooked 3\nbooked 4\n"},
	// A new group reads from the end until the end, and 3 and 4 are produced. A named member commits the first of them
	// by itself and breaks. Another reads the rest.
	{name: "latest", messages: 3, prints: "handled 3\nhandled 4\n"},
	// A member of TOPIC* has no automatic commits. At 1 it creates TOPIC.new with 2 and 3. At 3 it deletes that topic,
	// and creates it again with 4. At 4 it commits and breaks. 5 is produced there, and another member reads it.
	{name: "pattern", messages: 2, prints: "handled 0\nhandled 1\nhandled 2\nhandled 3\nhandled 4\nhandled 5\n"},
}

// The server responds like the C program, which must make no difference.
func TestScenarioSteps(t *testing.T) {
	begin(t)
	tokens := "dev"
	for language := range languages {
		tokens += ":" + limitedToken + "-" + language + "@read;rate=10/s"
	}
	s := servertest.Start(t, servertest.Options{
		Args: []string{"--compat=c"}, Env: []string{"AYDER_BEARER_TOKENS=" + tokens},
	})
	admin, err := client.New(s.Addr, client.Options{Token: "dev"})
	testkit.Must(t, err)
	defer admin.Close()
	var running sync.WaitGroup // They mostly wait, so all run at once, whatever the limit on parallel tests.
	for language, argv := range languages {
		for _, st := range steps {
			running.Go(func() {
				t.Run(language+"/"+st.name, func(t *testing.T) { st.run(t, admin, s.Addr, language, argv) })
			})
		}
	}
	running.Wait()
}

func (st step) run(t *testing.T, admin *client.Client, server, language string, argv []string) {
	topic, token := language+"-"+st.name, "dev"
	testkit.Must(t, admin.CreateTopic(t.Context(), topic, 1))
	messages := make([]client.Message, st.messages)
	for n := range messages {
		messages[n].Value = []byte(strings.TrimSpace(fmt.Sprint(n, " ", strings.Repeat("x", st.padding))))
	}
	_, err := admin.ProduceBatch(t.Context(), topic, messages)
	testkit.Must(t, err)
	switch st.name {
	case "slow":
		server = slowLine(t, server)
	case "removed":
		server = removing(t, admin, server, "/broker/groups/of-"+topic, st.messages)
	case "limited":
		token = limitedToken + "-" + language
		create := client.Request{Method: "PUT", Path: "/broker/queues/" + topic + "/workers", Body: []byte("{}")}
		testkit.Must(t, admin.DoJSON(t.Context(), create, nil))
	}
	var p *program
	if language == "go" {
		p = startGoStep(t, cmp.Or(st.program, st.name), server, topic, token)
	} else {
		argv = slices.Concat(argv, []string{"step", cmp.Or(st.program, st.name), "http://" + server, topic})
		p = start(t, []string{"AYDER_TOKEN=" + token}, argv...)
	}
	if st.name == "limited" {
		p.await("worked", st.messages)
	}
	p.finish()
	st.judge(t, p)
	if st.name != "limited" {
		var group struct{ Lag int }
		testkit.Must(t, admin.DoJSON(t.Context(), client.Request{Path: "/broker/groups/of-" + topic}, &group))
		if group.Lag != 0 {
			t.Errorf("%d messages are not committed", group.Lag)
		}
	}
}

// judge lets a machine stall for longer than a session, if the library then says that it repeats messages.
func (st step) judge(t *testing.T, p *program) {
	lines := p.lines("")
	if st.prints != "" {
		if got := strings.Join(lines, "\n") + "\n"; got != st.prints {
			t.Errorf("it has printed\n%swant\n%s", got, st.prints)
		}
		return
	}
	if different := len(slices.Compact(slices.Sorted(slices.Values(lines)))); different != st.messages {
		t.Errorf("it has handled %d different messages of %d", different, st.messages)
	}
	if len(lines) > st.messages && p.log.String() == "" {
		t.Errorf("it has handled %d messages twice in silence", len(lines)-st.messages)
	}
}

// removing returns an address that leads to server. It removes a group's members before the first request of each kind,
// and before the first commit of the end.
func removing(t *testing.T, admin *client.Client, server, group string, end int) string {
	proxy := newFaultyProxy(server)
	var kinds sync.Map
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		last := regexp.MustCompile(fmt.Sprintf(`"offset": ?%d\b`, end)).Match(body)
		if _, before := kinds.LoadOrStore(fmt.Sprint(r.URL.Path, last), true); !before {
			var now struct{ Members []struct{ Member string } }
			_ = admin.DoJSON(t.Context(), client.Request{Path: group}, &now) // It may have none.
			for _, m := range now.Members {
				leave := fmt.Appendf(nil, `{"member":%q}`, m.Member)
				_, _ = admin.Do(t.Context(), client.Request{Method: "POST", Path: group + "/leave", Body: leave})
			}
		}
		proxy.ReverseProxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	return front.Listener.Addr().String()
}

// slowLine returns an address that leads to server. The responses on all its connections share lineSpeed.
func slowLine(t *testing.T, server string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	line := make(chan struct{}, 1) // A channel serves those who wait in turn.
	carry := func(near net.Conn) {
		defer near.Close()
		far, err := net.Dial("tcp", server)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(far, near)
			_ = far.Close()
		}()
		for packet := make([]byte, 1500); err == nil; {
			var n int
			if n, err = far.Read(packet); n > 0 {
				line <- struct{}{}
				time.Sleep(time.Duration(n) * time.Second / lineSpeed)
				<-line
				_, err = near.Write(packet[:n])
			}
		}
	}
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			go carry(near)
		}
	}()
	return l.Addr().String()
}
