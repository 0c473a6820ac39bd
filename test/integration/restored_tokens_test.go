package integration

import (
	"bufio"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"ayder/aof/aoftest"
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

// watchUntil resumes a watch of the namespace n. It returns the events up to one of a kind, and that one's id.
func (a asker) watchUntil(kind, id string) (kinds, last string) {
	a.t.Helper()
	request, err := http.NewRequest("GET", "http://:dev@"+a.addr+"/kv/n?watch=1", nil)
	testkit.Must(a.t, err)
	request.Header.Set("Last-Event-ID", id)
	response, err := (&http.Client{Timeout: testkit.HangGuard}).Do(request)
	testkit.Must(a.t, err)
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		switch name, value, _ := strings.Cut(lines.Text(), ": "); name {
		case "id":
			last = value
		case "event":
			if kinds += value + " "; value == kind || value == "delete" {
				return strings.TrimSpace(kinds), last
			}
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
