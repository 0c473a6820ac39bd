package api

import (
	"strings"
	"testing"

	"ayder/api/wire"
)

// lastEventID reads a stream that ends, and returns the id that an EventSource would come back with.
func (f *fixture) lastEventID(path string) (id string) {
	f.t.Helper()
	_, text, _ := f.raw("GET", path, "", "Accept", wire.EventsType)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, "id:"); ok {
			id = strings.TrimSpace(value)
		}
	}
	return id
}

func TestStreamResumesInATopicMadeAnew(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		for _, path := range []string{"/broker/consume/t/g/1?offset=0", "/cloudevents/t?partition=1"} {
			resumes := func(id, want string, reasons ...string) {
				t.Helper()
				s := f.follow(path, wire.EventsType, "Last-Event-ID", id)
				for _, reason := range reasons {
					if e, err := s.next(); e.name != "reset" || !strings.Contains(e.data, reason) {
						t.Errorf("%s after %s: %+v, %v; want a reset", path, id, e, err)
					}
				}
				if e, err := s.next(); err != nil || e.id != want {
					t.Errorf("%s after %s: %+v, %v; want offset %s", path, id, e, err, want)
				}
			}
			f.create(2)
			f.put(1, strings.Split("0123456789", "")...)
			third, tenth := f.lastEventID(path+"&limit=3"), f.lastEventID(path+"&limit=10")
			resumes(third, "3")
			f.call("DELETE", "/broker/topics/t", "")
			f.create(2)
			f.put(1, strings.Split("01234", "")...)
			resumes(third, "0", "recreated")
			resumes(tenth, "0", "recreated")
			resumes(withoutHistories(tenth), "0")
			resumes("2", "3")
			f.call("POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
			resumes(tenth, "1", "recreated")
			for _, bad := range []string{"1-0-1", "1-1", "1-1-x"} {
				if s := f.tryFollow(path, wire.EventsType, "Last-Event-ID", bad); s.resp.StatusCode != 400 {
					t.Error(bad, s.resp.Status)
				}
			}
			f.call("DELETE", "/broker/topics/t", "")
		}
	})
}

// A follower that has not heard of the new topic does not play the deleted one to a client that has.
func TestStreamOfANewerTopicGoesToTheLeader(t *testing.T) {
	f := newClusterFixture(t, "auto")
	f.foreign(newOtherNode(1).create(t, "t", 1))
	if s := f.tryFollow("/broker/consume/t/g/0", wire.EventsType, "Last-Event-ID", "2-0-1"); s.resp.StatusCode != 307 {
		t.Error(s.resp.Status)
	}
}

// Whoever drops repeated CloudEvents by source and id must not drop those of a topic that was made anew.
func TestCloudEventIDsOfATopicMadeAnew(t *testing.T) {
	f := newFixture(t, "auto")
	var seen []string
	for range 2 {
		f.create(1)
		f.put(0, "plain")
		events, _ := f.events("t")
		seen = append(seen, ids(events)...)
		f.call("DELETE", "/broker/topics/t", "")
	}
	if len(seen) != 2 || seen[0] == seen[1] {
		t.Error(seen)
	}
}
