package integration

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

// startLink returns a rig whose topics have one partition.
func startLink(t *testing.T, spec string, args ...string) *linkRig {
	t.Parallel()
	r := startLinkRig(t, spec, 1, append(args, "--partitions=1")...)
	r.source.createTopic("from", 1)
	return r
}

func bothWays(t *testing.T, test func(*testing.T, *linkRig)) {
	t.Parallel()
	t.Run("push", func(t *testing.T) { test(t, startLink(t, pushLink)) })
	t.Run("pull", func(t *testing.T) { test(t, startLink(t, pullLink)) })
}

// send produces each word as a message, which is its own key.
func (r *linkRig) send(words string) {
	for word := range strings.FieldsSeq(words) {
		r.source.must("POST", "/broker/topics/from/produce?key="+word, word)
	}
}

func (s *linkSite) messages(topic string) []map[string]any {
	var page struct{ Messages []map[string]any }
	target := "/broker/consume/" + topic + "/g/0?offset=earliest&max_bytes=16000000"
	testkit.Must(s.t, json.Unmarshal(s.ask("GET", target, "").Body, &page))
	return page.Messages
}

func (s *linkSite) awaitWords(topic, want string) {
	s.t.Helper()
	var got []any
	if !testkit.Within(testkit.HangGuard, func() bool {
		got = nil
		for _, m := range s.messages(topic) {
			got = append(got, m["key"])
		}
		return fmt.Sprint(got) == "["+want+"]"
	}) {
		s.t.Fatalf("%s holds %v, want %s", topic, got, want)
	}
}

func TestALinkKeepsWholeMessages(t *testing.T) {
	testkit.Slow(t)
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.source.must("POST", "/broker/topics/from/produce-ndjson?envelope=1&idempotency_key=i",
			`{"key":"a/1","value_b64":"/wA=","ts_ms":7,"headers":{"h":"v"},"deliver_at_ms":99}
			{"key":"a/2","null":true}`)
		largest := make([]byte, 1<<20)
		rand.Read(largest)
		r.source.must("POST", "/broker/topics/from/produce?key=a/3&delay_ms=5", string(largest))
		r.send("b/1")
		r.define(`,"key_prefix":"a/"`)
		r.await("running 0 0")
		want, got := r.source.messages("from")[:3], r.destination.messages("to")
		for _, m := range want {
			m["headers"] = map[string]any{"ayder-origin": "l"}
		}
		want[0]["headers"].(map[string]any)["h"] = "v"
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got %.40v, want %.40v", got, want)
		}
		r.send("b/2 a/4")
		r.destination.awaitWords("to", "a/1 a/2 a/3 a/4")
	})
}

func TestANewLinkTakesAStart(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.send("a b c")
		r.define(`,"paused":true`)
		r.edge.must("POST", linkPath+"/resume", `{"offset":2}`)
		r.destination.awaitWords("to", "c")
		r.await("running 0 0")
		r.define(`,"paused":true`)
		if got := r.edge.ask("POST", linkPath+"/resume", `{"offset":0}`); got.Status != 409 {
			t.Fatalf("a link that has copied takes a start: %s", got.Body)
		}
	})
}

func TestALinkFollowsItsTopics(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.define("")
		r.send("a b")
		r.destination.awaitWords("to", "a b")
		r.edge.must("DELETE", linkPath, "")
		r.define("")
		r.await("running 0 0")
		r.source.must("DELETE", "/broker/topics/from", "")
		r.send("c")
		r.destination.awaitWords("to", "a b c")
		r.destination.must("DELETE", "/broker/topics/to", "")
		r.destination.awaitWords("to", "c")
	})
}

func TestAMessageThatCannotPassBlocksItsLink(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.destination.must("POST", "/broker/topics", `{"name":"to","compact":true}`)
		r.send("a b")
		r.source.must("POST", "/broker/topics/from/produce", "no key")
		r.send("c")
		r.define("")
		if st := r.await("blocked 2 0"); !strings.Contains(st.Reason, "offset 2 of partition 0") {
			t.Fatal(st.Reason)
		}
		if got := r.edge.ask("POST", linkPath+"/resume", `{"offset":2}`); got.Status != 409 {
			t.Fatal("a resume that skips nothing was accepted: ", got.String())
		}
		r.edge.must("POST", linkPath+"/resume", `{"offset":3}`)
		r.await("running 0 1")
		r.destination.awaitWords("to", "a b c")
		if got := r.edge.ask("POST", linkPath+"/resume", `{"offset":0}`); got.Status != 409 {
			t.Fatal("a running link was moved: ", got.String())
		}
	})
}

func TestALinkGoesOnWhenTheDestinationTakesLargerMessages(t *testing.T) {
	r := startLink(t, pushLink, "--body-bytes=256KiB")
	centre := r.centre.machines[0]
	usual := centre.Args
	centre.Args = []string{"--body-bytes=64KiB", "--partitions=1"}
	r.centre.wipe()
	r.source.must("POST", "/broker/topics/from/produce?key=large", strings.Repeat("x", 200_000))
	r.define("")
	if st := r.await("blocked 1 0"); !strings.Contains(st.Reason, "--body-bytes") {
		t.Fatal(st.Reason)
	}
	centre.Args = usual
	r.centre.backup()
	r.centre.awaitWords("to", "large")
}

func TestACycleOfLinksEnds(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	if got := r.edge.ask("PUT", "/broker/links/b", `{"remote":"centre","pull":"to","into":"from"}`); got.Status != 409 {
		t.Fatal(got.String())
	}
	r.edge.must("PUT", "/broker/links/b", `{"remote":"centre","pull":"to","into":"x"}`)
	r.edge.must("PUT", "/broker/links/c", `{"remote":"centre","push":"x"}`)
	r.edge.must("PUT", "/broker/links/d", `{"remote":"centre","pull":"x","into":"from"}`)
	r.send("a")
	st, last := r.await("blocked"), r.edge.messages("from")[2]
	if !strings.Contains(st.Reason, "cycle") || fmt.Sprint(last["headers"]) != "map[ayder-hops:8 ayder-origin:l]" {
		t.Fatal(st.Reason, last)
	}
}

func TestAnEdgeKeepsOnlyWhatIsNotConfirmed(t *testing.T) {
	r := startLink(t, pushLink)
	edge := r.edge.machines[0]
	keeps := func(want string) {
		t.Helper()
		testkit.Eventually(t, "retention", func() bool {
			edge.Pass(3 * time.Second)
			return len(r.edge.messages("from")) <= len(strings.Fields(want))
		})
		r.edge.awaitWords("from", want)
	}
	r.edge.must("POST", "/broker/retention", `{"topic":"from","retain":"unfinished"}`)
	r.define("")
	r.send("a b c")
	keeps("c")
	r.line.portal.Store(true)
	r.send("d e")
	r.await("waiting 2 0")
	r.edge.must("PUT", "/broker/queues/from/g", "") // another holder, which needs nothing
	r.edge.must("POST", "/broker/queues/from/g/purge", "")
	r.edge.backup()
	keeps("c d e")
	r.line.portal.Store(false)
	keeps("e")
	r.centre.awaitWords("to", "a b c d e")
	r.centre.wipe()
	r.await("running 0 4")
	if got := r.edge.must("GET", "/metrics", ""); !strings.Contains(string(got.Body), `_lost_messages{name="l"} 4`) {
		t.Error("the metrics do not show the loss")
	}
}

func TestALinkCountsWhatWentWithItsTopic(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	r.await("running")
	r.define(`,"paused":true`)
	r.send("a b")
	r.source.must("DELETE", "/broker/topics/from", "")
	r.send("c")
	r.edge.must("POST", linkPath+"/resume", "")
	r.await("running 0 2")
}

func TestADestinationFromBeforeAResumeGetsWhatItLacks(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	centre := r.centre.backup()
	r.send("a")
	edge := r.edge.backup()
	r.send("b")
	r.centre.awaitWords("to", "a b")
	r.loseTrails()
	r.edge.restore(edge)
	r.await("diverged")
	r.send("c")
	r.define("")
	if r.edge.ask("POST", linkPath+"/resume", "").Status != 409 {
		t.Fatal("the link goes on without being told from where")
	}
	r.edge.must("POST", linkPath+"/resume", `{"offset":1}`)
	r.centre.awaitWords("to", "a b c")
	r.centre.restore(centre)
	r.centre.awaitWords("to", "a c")
}

func TestAnIdleLinkCostsLittle(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		edge, centre := r.edge.machines[0], r.centre.machines[0]
		r.send("a")
		r.define("")
		r.await("running 0 0")
		edge.HoldBackground()
		centre.HoldBackground()
		requests, frames := r.line.requests.Load(), edge.Broker().Applied()+centre.Broker().Applied()
		for range 12 {
			time.Sleep(25 * time.Millisecond)
			edge.Pass(15 * time.Second)
			centre.Pass(15 * time.Second)
		}
		requests, frames = r.line.requests.Load()-requests, edge.Broker().Applied()+centre.Broker().Applied()-frames
		if requests > 8 || frames > 1 { // The centre stores a new edge once, and may not have done so yet.
			t.Errorf("three minutes took %d requests and %d frames", requests, frames)
		}
	})
}

func TestALinkCompressesForASlowLine(t *testing.T) {
	testkit.Slow(t)
	bothWays(t, func(t *testing.T, r *linkRig) {
		payload := 0
		for batch := range testkit.BriefOrLong(2, 60) {
			var lines strings.Builder
			for i := range 500 {
				const reading = `{"site":"plant-7","sensor":"temperature-%d","unit":"celsius","value":%d.%d,"n":%d}`
				fmt.Fprintf(&lines, reading+"\n", i%50, i*7%40, i*i%97, batch*500+i)
			}
			r.source.must("POST", "/broker/topics/from/produce-ndjson", lines.String())
			payload += lines.Len()
		}
		r.line.rate.Store(10_000)
		r.define("")
		r.await("running 0 0")
		if int(r.line.bytes.Load()) > payload/4 {
			t.Errorf("%d bytes of payload took %d on the line", payload, r.line.bytes.Load())
		}
	})
}

// If each refusal made the link ask for its positions again, that would use up every request that it is granted.
func TestALinkPassesALimitOfOneRequestAtATime(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.line.limited.Store(true)
		r.send("a")
		r.define("")
		testkit.Eventually(t, "the message", func() bool {
			r.edge.machines[0].Pass(time.Second)
			return len(r.destination.messages("to")) == 1
		})
	})
}

func TestALinkThatIsMadeAgainRemembersItsResume(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.define("")
		r.await("running")
		disks := r.source.backup()
		r.send("a")
		r.destination.awaitWords("to", "a")
		r.loseTrails()
		r.source.restore(disks)
		r.await("diverged")
		r.edge.must("POST", linkPath+"/resume", `{"offset":0}`)
		r.send("b c")
		r.await("running 0 0")
		r.destination.awaitWords("to", "a b c")
		r.source.must("POST", "/broker/delete-before", `{"topic":"from","partition":0,"before_offset":1}`)
		r.edge.must("DELETE", linkPath, "")
		r.define("")
		r.send("d")
		r.destination.awaitWords("to", "a b c d")
	})
}

func TestABusyLinkNoticesWhatAQuietPartitionLacks(t *testing.T) {
	r := startLink(t, pushLink)
	r.send("a")
	r.source.must("POST", "/broker/topics/from/partitions", `{"partitions":2}`)
	r.destination.createTopic("to", 2)
	r.define("")
	r.await("running 0 0")
	r.edge.machines[0].HoldBackground()
	var list struct{ Writers []struct{ Name string } }
	testkit.Must(t, r.centre.must("GET", "/broker/topics/to/writers", "").JSON(&list))
	r.centre.must("DELETE", "/broker/topics/to/writers?name="+list.Writers[0].Name, "") // as a restore would
	testkit.Eventually(t, "the message again", func() bool {
		r.source.must("POST", "/broker/topics/from/produce?partition=1", "busy")
		testkit.Within(time.Second, func() bool { return r.edge.status().Lag == 0 })
		r.edge.machines[0].Pass(15 * time.Second)
		return len(r.centre.messages("to")) == 2
	})
}

// A late request may claim a writer in a second partition, if a topic has grown meanwhile.
func TestALinkIgnoresASecondClaimOfItsWriter(t *testing.T) {
	t.Parallel()
	s := startLinkSite(t, 1)
	s.createTopic("to", 3)
	for p, at := range []string{"0.0.0", "7.0.0", "0.0.0"} {
		s.must("POST", fmt.Sprintf("/broker/topics/to/produce-ndjson?partition=%d&writer=link.l.h.0&to=%s", p, at), "1")
	}
	got := s.must("POST", "/broker/topics/to/link-open", `{"link":"l","history":"h","partitions":1}`)
	if !strings.Contains(string(got.Body), `"into":[1],"positions":[{"next":7}]`) {
		t.Fatal(got.String())
	}
}

func TestALeaderThatReturnsReportsNoFalseLoss(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := startLinkRig(t, pushLink, 3, "--partitions=1")
	r.define("")
	r.await("running 0 0")
	first := r.edge.cluster.Leader()
	r.edge.cluster.Lead(r.edge.cluster.Follower())
	r.source.must("POST", "/broker/topics/from/produce?idempotency_key=a", "a")
	r.await("running 0 0")
	r.source.must("POST", "/broker/delete-before", `{"topic":"from","partition":0,"before_offset":1}`)
	r.line.down.Store(true)
	r.edge.cluster.Lead(first)
	if st := r.await("waiting"); st.Lost != 0 {
		t.Fatalf("%+v", st)
	}
}

func TestPausingALinkMakesNoTopic(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	r.source.must("DELETE", "/broker/topics/from", "")
	r.define(`,"paused":true`)
	if status := r.source.ask("GET", "/broker/topics/from", "").Status; status != 404 {
		t.Errorf("the deleted topic answers %d", status)
	}
}

// A resume is stored in two steps, and a full disk refuses the one that makes something new.
func TestARefusedResumeChangesNothing(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	disks := r.source.backup()
	r.send("a")
	r.destination.awaitWords("to", "a")
	r.loseTrails()
	r.source.restore(disks)
	r.await("diverged")
	edge := r.edge.machines[0]
	edge.Disk().SetSpace(0)
	(&tenant.Tenant{TB: t, Addr: edge.Addr, AwaitReclaim: func() { edge.Pass(time.Second) }}).FillTopic("filler")
	if answer := r.edge.ask("POST", linkPath+"/resume", `{"offset":0}`); answer.Status != 507 {
		t.Fatalf("the resume got %d %s", answer.Status, answer.Body)
	}
	r.await("diverged")
}

func TestATombstoneWaitsForTheLinkThatPushesIt(t *testing.T) {
	r := startLink(t, pushLink)
	edge := r.edge.machines[0]
	r.source.must("POST", "/broker/topics/from/compaction", `{"compact":true,"max_lag_ms":60000,"tombstone_ms":60000}`)
	r.define("")
	r.send("gone")
	r.destination.awaitWords("to", "gone")
	r.offline(func() {
		r.source.must("POST", "/broker/topics/from/produce?key=gone&null=1", "")
		r.send("last")
		passDays(edge.Pass)
		r.source.awaitWords("from", "gone last") // the value is removed
	})
	r.destination.awaitWords("to", "gone gone last")
	r.await("running 0 0")
	passDays(edge.Pass)
	r.source.awaitWords("from", "last")
}
