package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/cmd/ayder/cli"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// copied sends words, and waits until the destination has them after those that it had.
func (r *linkRig) copied(had, words string) {
	r.t.Helper()
	r.send(words)
	r.destination.awaitWords("to", strings.TrimSpace(had+" "+words))
}

// offline runs f while nothing is on its way.
func (r *linkRig) offline(f func()) {
	r.line.down.Store(true)
	r.line.awaitWrites()
	f()
	r.line.down.Store(false)
}

// loseTrails leaves the positions as a destination of release 0.3.0 has them.
func (r *linkRig) loseTrails() {
	var list struct{ Writers []struct{ Name string } }
	testkit.Must(r.t, r.destination.must("GET", "/broker/topics/to/writers", "").JSON(&list))
	for _, w := range list.Writers {
		if strings.HasSuffix(w.Name, "-trail") {
			r.destination.must("DELETE", "/broker/topics/to/writers?name="+w.Name, "")
		}
	}
}

// The restored source has a clock that is behind, messages with times of their own, and a restart before it is heard.
func TestALinkFindsWhereTheHistoriesPart(t *testing.T) {
	testkit.Slow(t)
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.define("")
		r.copied("", "a")
		disks := r.source.backup()
		r.copied("a", "b")
		r.source.backup()
		r.copied("a b", "c")
		var unheard []*aoftest.MemFS
		r.offline(func() {
			r.source.machines[0].SkewClock(-time.Hour)
			r.source.restore(disks)
			r.source.must("POST", "/broker/topics/from/produce-ndjson?envelope=1",
				`{"key":"d","value":"","ts_ms":1}`+"\n"+`{"key":"e","value":"","ts_ms":4000000000000}`)
			unheard = r.source.backup()
		})
		r.copied("a b c d e", "f")
		r.await("running 0 0")
		if !strings.Contains(r.edge.machines[0].Log(), "go on from offsets [1]") {
			t.Error("the log does not tell of the restore")
		}
		r.source.restore(unheard) // which knows nothing of the writers that have d and e
		r.copied("a b c d e f", "g")
	})
}

// A pull may notice no outage if its source is restored between two polls, and the new history may be just as long.
func TestAPollNoticesAnotherHistoryAtItsEnd(t *testing.T) {
	t.Parallel()
	s := startLinkSite(t, 1, "--partitions=1")
	s.must("POST", "/broker/topics/from/produce", "a")
	described := string(s.must("POST", "/broker/topics/from/link-read", "{}").Body)
	source, _, _ := strings.Cut(described, "}")
	query := source + `},"positions":[{"next":1,"trail":"zzzzzzzzz.other0"}]}`
	got := string(s.must("POST", "/broker/topics/from/link-read?wait_ms=1", query).Body)
	if !strings.Contains(got, `"diverged":[0]`) {
		t.Fatal(got)
	}
}

// The original goes on in the run that it was cloned in, so only the clone's positions say where they part.
func TestTheOriginalOfACloneFindsTheForkToo(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	r.copied("", "a")
	r.define(`,"paused":true`)
	r.send("b")
	twin := &linkSite{t: t, machines: []*servertest.Server{servertest.New(t, r.edge.machines[0].Options)}}
	twin.restore([]*aoftest.MemFS{r.edge.machines[0].Disk().Clone()})
	r.send("c d")
	twin.must("POST", "/broker/topics/from/produce?key=x", "x")
	twin.must("POST", linkPath+"/resume", "")
	r.centre.awaitWords("to", "a b x")
	r.define("")
	r.centre.awaitWords("to", "a b x c d")
	twin.must("POST", "/broker/topics/from/produce?key=y", "y")
	r.centre.awaitWords("to", "a b x c d y")
}

// Partition 1 has a message that both clones have, and that the destination lacks when one of them finds the fork.
func TestClonesSendWhatTheyShareOnce(t *testing.T) {
	r := startLink(t, pushLink)
	r.source.must("POST", "/broker/topics/from/partitions", `{"partitions":2}`)
	r.define(`,"key_prefix":"own","paused":true`)
	produce := func(s *linkSite, partition int, key string) {
		s.must("POST", fmt.Sprintf("/broker/topics/from/produce?partition=%d&key=%s", partition, key), "")
	}
	produce(r.edge, 1, "shared")
	twin := &linkSite{t: t, machines: []*servertest.Server{servertest.New(t, r.edge.machines[0].Options)}}
	twin.restore(r.edge.backup())
	produce(r.edge, 0, "own")
	r.define(`,"key_prefix":"own"`)
	r.await("running 0 0")
	r.define(`,"paused":true`)
	var list struct{ Writers []struct{ Name string } }
	testkit.Must(t, r.centre.must("GET", "/broker/topics/to/writers", "").JSON(&list))
	r.centre.must("DELETE", "/broker/topics/to/writers?name="+list.Writers[2].Name, "")
	produce(twin, 0, "twin")
	twin.must("PUT", linkPath, pushLink+"}")
	r.centre.awaitWords("to", "own shared twin")
	r.define("")
	produce(r.edge, 1, "last")
	r.centre.awaitWords("to", "own shared twin last")
}

func TestARestoreIsNoticedAfterTheLastCopiedOffsetIsDeleted(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.define("")
		r.copied("", "a")
		disks := r.source.backup()
		r.copied("a", "b")
		r.offline(func() {
			r.source.restore(disks)
			r.send("c d")
			r.source.must("POST", "/broker/delete-before", `{"topic":"from","partition":0,"before_offset":2}`)
		})
		r.destination.awaitWords("to", "a b d")
		if st := r.await("running 0 1"); !strings.Contains(st.Warning, "lost does not count") {
			t.Fatalf("%+v", st)
		}
	})
}

func TestAForkIsFoundAcrossWhatCompactionHasRemoved(t *testing.T) {
	r := startLink(t, pushLink)
	r.source.must("POST", "/broker/topics/from/compaction", `{"compact":true,"max_lag_ms":7200000}`)
	r.define("")
	r.copied("", "a")
	r.source.backup()
	r.copied("a", "b")
	disks := r.source.backup()
	r.define(`,"paused":true`)
	r.send("c c")
	passDays(r.source.machines[0].Pass)
	r.source.awaitWords("from", "a b c")
	r.define("")
	r.destination.awaitWords("to", "a b c")
	r.source.restore(disks)
	r.copied("a b c", "d")
}

// The link has given up offsets that the restored source fills again, and has no message there to tell them by.
func TestARestoreIsNoticedAfterALoss(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.define("")
		r.copied("", "a")
		r.define(`,"paused":true`)
		r.send("b")
		disks := r.source.backup()
		r.send("c d")
		r.source.must("POST", "/broker/delete-before", `{"topic":"from","partition":0,"before_offset":4}`)
		r.define("")
		testkit.Eventually(t, "a position beyond the loss", func() bool {
			return strings.Contains(string(r.destination.must("GET", "/broker/topics/to/writers", "").Body), `"4.0.3"`)
		})
		r.define(`,"paused":true`)
		r.source.restore(disks)
		r.send("x y z")
		r.define("")
		r.destination.awaitWords("to", "a x y z")
	})
}

func TestARestoreIsNoticedBeforeALinkWithAStartHasCopied(t *testing.T) {
	r := startLink(t, pullLink)
	r.source.must("POST", "/broker/topics/from/link-read", "{}") // as another edge would
	r.send("a")
	disks := r.source.backup()
	r.send("b")
	r.define(`,"paused":true`)
	r.edge.must("POST", linkPath+"/resume", `{"offset":2}`)
	r.define(`,"paused":true`)
	r.source.restore(disks)
	r.send("x y")
	r.define("")
	r.await("diverged")
}

func TestAStartIsDatedWithinItsRun(t *testing.T) {
	r := startLink(t, pullLink)
	source := r.source.machines[0]
	r.source.must("POST", "/broker/topics/from/link-read", "{}") // as another edge would
	source.SkewClock(time.Second)
	r.send("a")
	snapshot := source.Disk().Clone()
	source.SkewClock(2 * time.Second)
	r.send("b")
	r.define(`,"paused":true`)
	r.edge.must("POST", linkPath+"/resume", `{"offset":2}`)
	r.define(`,"paused":true`)
	r.source.restore([]*aoftest.MemFS{snapshot})
	r.send("x y")
	r.define("")
	r.destination.awaitWords("to", "x y")
}

func TestADivergedLinkGoesOnWithANewerBackup(t *testing.T) {
	r := startLink(t, pullLink)
	r.define("")
	r.copied("", "a")
	older := r.source.backup()
	r.copied("a", "b")
	r.define(`,"paused":true`)
	r.loseTrails() // so that they no longer reach back to the older one
	newer := r.source.backup()
	r.define("")
	r.copied("a b", "c")
	r.source.restore(older)
	r.await("diverged")
	r.source.restore(newer)
	r.copied("a b c", "d")
}

func TestALinkWarnsThatABackupFromBeforeItIsSentAgain(t *testing.T) {
	r := startLink(t, pushLink)
	r.send("a")
	disks := r.edge.backup()
	for _, words := range []string{"a", "a a"} {
		r.define("")
		r.centre.awaitWords("to", words)
		if st := r.await("running 0 0"); strings.Contains(st.Warning, "second time") != (words == "a a") {
			t.Fatalf("with %q: %+v", words, st)
		}
		r.edge.restore(disks)
	}
}

func TestALinkWarnsOfADestinationFromForgottenHistories(t *testing.T) {
	testkit.Slow(t)
	r := startLink(t, pushLink)
	r.define("")
	r.copied("", "a")
	words, early := "a", []*aoftest.MemFS(nil)
	for i := range 11 {
		disks := r.edge.backup()
		r.copied(words, "lost")
		r.edge.restore(disks)
		r.copied(words+" lost", "kept")
		words += " lost kept"
		if i == 0 {
			early = r.centre.backup()
		}
	}
	if st := r.await("running 0 0"); strings.Count(st.Warning, "(since ") != 1 || !strings.Contains(st.Warning, twice) {
		t.Fatal(st.Warning)
	}
	r.centre.restore(early)
	testkit.Eventually(t, "a warning", func() bool { return strings.Contains(r.edge.status().Warning, "may lack") })
	r.centre.wipe()
	r.centre.awaitWords("to", "a"+strings.Repeat(" kept", 11))
}

func TestAPullGoesOnWhenItsRealSourceIsBack(t *testing.T) {
	testkit.Slow(t)
	r := startLink(t, pullLink)
	r.define("")
	r.copied("", "a")
	old := r.centre.backup()
	r.copied("a", "b")
	awayFor := func(meanwhile func()) {
		real := r.centre.backup()
		meanwhile()
		r.centre.restore(real)
	}
	empty := func() {
		r.centre.wipe()
		r.centre.createTopic("from", 1)
		r.await("diverged")
		if r.edge.ask("POST", linkPath+"/resume", "").Status != 409 {
			t.Fatal("the link goes on without being told from where")
		}
	}
	awayFor(empty)
	r.copied("a b", "c")
	awayFor(func() {
		empty()
		r.edge.must("POST", linkPath+"/resume", `{"offset":0}`)
		r.copied("a b c", "x")
	})
	r.copied("a b c x", "d")
	awayFor(func() {
		r.centre.restore(old)
		testkit.Eventually(t, "the fork", func() bool { return strings.Contains(r.edge.machines[0].Log(), "part") })
	})
	r.copied("a b c x d", "e")
	awayFor(func() {
		r.loseTrails()
		r.centre.restore(old)
		r.await("diverged")
	})
	r.copied("a b c x d e", "f")
	r.await("running 0 0")
}

func TestAResumeGoesByTheTimeOfStoring(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		produce := func(key string, ms int64) {
			r.source.must("POST", "/broker/topics/from/produce-ndjson?envelope=1",
				fmt.Sprintf(`{"key":%q,"value":"","ts_ms":%d}`, key, ms))
		}
		r.define("")
		produce("a", 4e12)
		disks := r.source.backup()
		r.copied("a", "b")
		r.loseTrails()
		source := r.source.machines[0]
		source.SkewClock(time.Minute)
		restoredMs := source.Now().UnixMilli() - 30_000
		r.source.restore(disks)
		produce("c", 1)
		r.await("diverged")
		r.edge.must("POST", linkPath+"/resume", fmt.Sprintf(`{"from_ts_ms":%d}`, restoredMs))
		r.copied("a b c", "d")
	})
}

func TestTheCopyOfACompactedTopicIsCompacted(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		expect := func(topic string) {
			t.Helper()
			testkit.Eventually(t, "a copy like its source", func() bool {
				got := string(r.destination.ask("GET", "/broker/topics/"+topic, "").Body)
				return strings.Contains(got, `"tombstone_ms":777`) && strings.Contains(got, `"partitions":2`)
			})
		}
		link := func(into string) {
			spec := strings.NewReplacer(`"from"`, `"states"`, `"to"`, `"`+into+`"`).Replace(r.spec)
			r.edge.must("PUT", linkPath, spec+"}")
		}
		r.source.createTopic("states", 2)
		r.source.must("POST", "/broker/topics/states/compaction", `{"compact":true,"tombstone_ms":777}`)
		link("first")
		expect("first")
		r.offline(func() { link("unseen") })
		expect("unseen")
		r.destination.createTopic("plain", 1)
		link("plain")
		testkit.Eventually(t, "a warning", func() bool { return strings.Contains(r.edge.status().Warning, "is not") })
	})
}

func TestALinkSaysWhatItReplacesAndCreates(t *testing.T) {
	r := startLink(t, pushLink)
	edge := r.edge.machines[0]
	for _, step := range [][2]string{
		{"from", ""}, {"from", ""}, {"alrams", `no longer copies "from"`}, {"frmo", `"frmo" did not exist`},
	} {
		var out, said strings.Builder
		args := []string{"link", "set", "l", "centre", "--push", step[0], "--server", edge.Addr}
		code := cli.Run(t.Context(), args, func(string) string { return "" }, cli.Streams{Out: &out, Err: &said})
		if warned := step[1] != ""; code != 0 || !strings.Contains(said.String(), step[1]) ||
			(said.Len() > 0) != warned || strings.Contains(out.String(), `"warning"`) != warned {
			t.Errorf("%s: exit status %d: %s%s", step[0], code, &out, &said)
		}
	}
	if log := edge.Log(); !strings.Contains(log, "did not exist") || !strings.Contains(log, "no longer copies") {
		t.Error("the log lacks the warnings: ", log)
	}
}
