package integration

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"ayder/broker"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

const (
	nightlyPath = "/broker/schedules/nightly"
	nightlySpec = `{"cron":"30 2 * * *","zone":"Europe/Berlin","topic":"t","value":"report"}`
)

// nightly is a server with that schedule, made at noon two days before summer time ends.
type nightly struct {
	*single
	read int // messages
}

func startNightly(t *testing.T, args ...string) *nightly {
	t.Parallel()
	n := &nightly{single: startSingle(t, servertest.Options{Args: args})}
	n.SetClock(time.Date(2077, 10, 29, 12, 0, 0, 0, time.UTC))
	n.must("PUT", nightlyPath, nightlySpec)
	return n
}

// wantTick waits for the next message, which must be the last.
func (n *nightly) wantTick(tick string, missed int) testkit.Message {
	n.t.Helper()
	n.await(nightlyPath, `"last_tick":"`+tick)
	var page testkit.Page
	r := n.must("GET", fmt.Sprint("/broker/consume/t/g/0?offset=", n.read), "")
	want := fmt.Sprintf(`"ayder-schedule-missed":"%d","ayder-schedule-tick":"%s`, missed, tick)
	n.read++
	if r.JSON(&page) != nil || page.Count != 1 || !strings.Contains(string(r.Body), want) {
		n.t.Fatalf("%s, want %s", r.Body, want)
	}
	return page.Messages[0]
}

func (n *nightly) await(target, text string) {
	n.t.Helper()
	var body string
	if !testkit.Within(testkit.HangGuard, func() bool {
		n.Pass(100 * time.Millisecond) // a schedule that has just gone to sleep looks at the clock sooner
		body = string(n.must("GET", target, "").Body)
		return strings.Contains(body, text)
	}) {
		n.t.Fatalf("%s lacks %s", body, text)
	}
}

func TestScheduleOverDaylightSavingAndDowntime(t *testing.T) {
	n := startNightly(t)
	n.Pass(oneDay)
	n.wantTick("2077-10-30T02:30:00+02:00", 0)
	testkit.Must(t, n.PowerCut())
	n.start()
	n.Pass(oneDay)
	n.wantTick("2077-10-31T02:30:00+02:00", 0)
	testkit.Must(t, n.Stop())
	n.Pass(5 * oneDay)
	n.start()
	n.wantTick("2077-11-05T02:30:00+01:00", 4)
	n.await("/metrics", `ayder_runner_successes_total{kind="schedule",name="nightly"} 1`)
}

func TestScheduleWhoseClockJumps(t *testing.T) {
	n := startNightly(t)
	right := n.Now()
	n.SetClock(right.AddDate(1, 0, 0))
	n.wantTick("2078-10-29", 364)
	n.SetClock(right)
	n.await("/broker/runners", `"failing","reason":"the clock was set back, so the next tick is not until 2078-10-30`)
	n.await("/metrics", `ayder_runner_failing{kind="schedule",name="nightly"} 1`)
	n.must("PUT", nightlyPath, nightlySpec)
	n.Pass(oneDay)
	n.wantTick("2077-10-30", 0)
	n.SetClock(right)
	n.await(nightlyPath, "failing")
	n.Pass(2 * oneDay)
	n.wantTick("2077-10-31", 0)
	n.await(nightlyPath, "running")
}

func TestChangingASchedule(t *testing.T) {
	n := startNightly(t)
	before := n.Broker().Applied()
	n.must("PUT", nightlyPath, nightlySpec)
	n.Pass(time.Hour)
	if n.Broker().Applied() != before {
		t.Error("something was written although nothing has changed")
	}

	n.SetClock(n.Now().Add(oneDay)) // the tick is owed, and the runner sleeps
	changed := strings.Replace(nightlySpec, `"report"`, `{"a": "<b>"},"headers":{"from":"cron"}`, 1)
	n.must("PUT", nightlyPath, changed)
	n.wantTick("2077-10-30", 0)

	n.must("PUT", nightlyPath, `{"paused":true,`+changed[1:])
	n.Pass(3 * oneDay)
	n.await("/broker/runners", `"state":"paused"`)
	n.must("PUT", nightlyPath, changed)
	n.Pass(oneDay)
	if m := n.wantTick("2077-11-03", 0); *m.Value != `{"a": "<b>"}` || m.Headers["from"] != "cron" {
		t.Errorf("%s %v", *m.Value, m.Headers)
	}

	n.must("DELETE", nightlyPath, "")
	n.Pass(oneDay)
	if r := n.must("PUT", nightlyPath, nightlySpec); r.Status != 201 || strings.Contains(string(r.Body), "last_tick") {
		t.Errorf("something is left of a deleted schedule: %s", &r)
	}
	n.Pass(oneDay)
	n.wantTick("2077-11-05", 0)
}

func TestScheduleWhoseTopicIsMadeAnew(t *testing.T) {
	n := startNightly(t)
	n.Pass(oneDay)
	n.wantTick("2077-10-30", 0)
	n.must("DELETE", "/broker/topics/t", "")
	n.await(nightlyPath, `"failing","reason":"topic \"t\" does not exist`)
	n.must("POST", "/broker/topics", `{"name":"t"}`)
	n.await(nightlyPath, "running")
	n.Pass(oneDay)
	n.read = 0
	n.wantTick("2077-10-31", 0)
}

func TestPausingAScheduleChangesNothingElse(t *testing.T) {
	n := startNightly(t)
	n.must("PUT", nightlyPath, strings.Replace(nightlySpec, "report", strings.Repeat("<b>", 9000), 1))
	n.must("DELETE", "/broker/topics/t", "")
	clitest.Must(t, n.Addr, "", "schedule", "pause", "nightly")
	if r := n.do("GET", "/broker/topics/t", nil); r.Status != 404 {
		t.Error("the deleted topic is back")
	}
	clitest.Must(t, n.Addr, "", "schedule", "resume", "nightly")
	n.Pass(oneDay)
	n.wantTick("2077-10-30", 0)
}

func TestScheduleOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	n := startNightly(t, "--compress-after=off") // which would free the disk
	n.must("PUT", "/broker/schedules/other", nightlySpec)
	n.Disk().SetSpace(smallDisk)
	(&tenant.Tenant{TB: t, Addr: n.Addr, AwaitReclaim: func() { n.Pass(time.Second) }}).FillTopic("a")
	n.Disk().SetSpace(0)
	n.Pass(2 * oneDay)
	n.await(nightlyPath, "failing")
	clitest.Must(t, n.Addr, "", "schedule", "pause", "other")
	clitest.Must(t, n.Addr, "", "schedule", "delete", "other")
	n.Disk().SetSpace(noLimit)
	n.wantTick("2077-10-31", 1)
}

func TestSchedulesThatCannotWork(t *testing.T) {
	n := startNightly(t)
	n.must("POST", "/broker/topics", `{"name":"r","mode":"rocket"}`)
	n.must("POST", "/broker/topics", `{"name":"c","compact":true}`)
	const daily = `"cron":"@daily","topic":"new",`
	for spec, field := range map[string]string{
		`"topic":"new"`:                            "cron",
		`"cron":"0 25 * * *","topic":"new"`:        "cron",
		`"cron":"@daily"`:                          "Topic",
		`"cron":"@daily","topic":"a b"`:            "topic",
		`"cron":"@daily","topic":"r"`:              "topic",
		`"cron":"@daily","topic":"c"`:              "key",
		`"cron":"0 10 * * ? *","topic":"new"`:      "EventBridge",
		daily + `"skip_if_busy":".."`:              "skip_if_busy",
		daily + `"zone":"Mars"`:                    "zone",
		daily + `"timezone":"UTC"`:                 "timezone",
		daily + `"since_ms":1`:                     "since_ms",
		daily + `"partition":99`:                   "partition",
		daily + `"partition":-1`:                   "partition",
		daily + `"headers":{"a":"1","A":"2"}`:      "headers",
		daily + `"headers":{"":"1"}`:               "headers",
		daily + `"headers":{"Ayder-Schedule":"x"}`: "headers",
	} {
		var refusal struct{ Message string }
		r := n.do("PUT", "/broker/schedules/s", []byte("{"+spec+"}"))
		if r.Status/100 != 4 || r.JSON(&refusal) != nil || !strings.Contains(refusal.Message, field) {
			t.Errorf("%s: %s", spec, &r)
		}
		t.Log(refusal.Message)
	}
	if r := n.do("GET", "/broker/topics/new", nil); r.Status != 404 {
		t.Error("a refused schedule has made its topic")
	}
}

const skippingSpec = `{"cron":"30 2 * * *","zone":"Europe/Berlin","topic":"t","skip_if_busy":"w"}`

func TestScheduleSkipsTicksWhileItsQueueGroupIsBusy(t *testing.T) {
	n := startNightly(t)
	n.must("PUT", nightlyPath, skippingSpec)
	n.Pass(oneDay)
	n.wantTick("2077-10-30", 0)
	n.Pass(oneDay)
	n.await(nightlyPath, `"failing","reason":"it skips all ticks, because no group \"w\"`)
	n.must("PUT", "/broker/queues/t/w", `{"max_attempts":0}`)
	n.await(nightlyPath, `"running","reason":"it skips ticks until`)
	n.must("POST", "/broker/queues/t/w/take", "")
	n.Pass(oneDay)
	n.await("/metrics", `ayder_schedule_skipped_ticks_total{name="nightly"} 2`)
	if r := n.do("POST", nightlyPath+"/run", nil); r.ErrorCode() != "schedule_busy" {
		t.Errorf("it runs beside its last job: %s", &r)
	}

	testkit.Must(t, n.PowerCut())
	n.start()
	n.await(nightlyPath, `"last_tick":"2077-10-30T02:30:00+02:00","next_tick":"2077-11-02T02:30:00+01:00",`+
		`"skipped_tick":"2077-11-01`)
	var taken struct{ Messages []struct{ Receipt string } }
	r := n.must("POST", "/broker/queues/t/w/take?wait_ms=30000", "")
	testkit.Must(t, r.JSON(&taken))
	n.must("POST", "/broker/queues/t/w/ack?receipt="+taken.Messages[0].Receipt, "")
	n.Pass(oneDay)
	n.wantTick("2077-11-02", 2)
}

func TestScheduleSkipsTicksUntilItsConsumerGroupCommits(t *testing.T) {
	n := startNightly(t)
	n.must("PUT", nightlyPath, skippingSpec)
	n.must("POST", "/broker/commit", `{"topic":"t","group":"w","partition":0,"offset":0}`)
	n.must("POST", nightlyPath+"/run", "")
	n.read++
	n.Pass(oneDay)
	n.await(nightlyPath, `"skipped":1`)
	n.must("POST", "/broker/commit", `{"topic":"t","group":"w","partition":0,"offset":1}`)
	n.Pass(oneDay)
	n.wantTick("2077-10-31", 1)
}

func TestRunningAScheduleNow(t *testing.T) {
	n := startNightly(t)
	if out := clitest.Must(t, n.Addr, "", "schedule", "run", "nightly"); !strings.Contains(out, `"offset":0`) {
		t.Error(out)
	}
	n.await("/broker/consume/t/g/0?offset=0", `"ayder-schedule-manual":"true"`)
	n.read++
	n.Pass(oneDay)
	n.wantTick("2077-10-30", 0)

	clitest.Must(t, n.Addr, "", "schedule", "pause", "nightly")
	n.must("DELETE", "/broker/topics/t", "")
	if r := n.do("POST", nightlyPath+"/run", nil); r.ErrorCode() != "unknown_topic" {
		t.Error(&r)
	}
	n.must("POST", "/broker/topics", `{"name":"t"}`)
	n.must("POST", nightlyPath+"/run", "")
	n.await("/broker/consume/t/g/0?offset=0", `"report"`)
}

// Release 0.3.0 took Amazon's form.
func TestAStoredScheduleOfAnotherDialectIsAProblem(t *testing.T) {
	n := startNightly(t)
	c, cancel := n.Broker().OwnCall()
	defer cancel()
	_, _, err := c.Define(broker.ScheduleKind, "nightly", func(d *engine.Definition) (*engine.Definition, error) {
		body := strings.Replace(string(d.Body), "30 2 * * *", "0 10 * * ? *", 1)
		return &engine.Definition{Topic: d.Topic, Body: []byte(body)}, nil
	})
	testkit.Must(t, err)
	n.Pass(time.Hour)
	n.await(nightlyPath, "last_tick")
	n.await("/admin/problems", "the schedule nightly runs at the wrong times")
	if out := clitest.Must(t, n.Addr, "", "schedule", "pause", "nightly"); !strings.Contains(out, "EventBridge") {
		t.Errorf("no warning: %s", out)
	}
	n.must("PUT", nightlyPath, nightlySpec)
	n.await("/admin/problems", `"problems":[]`)
}

// Ticks fall due just as the leader is cut off, or loses power. A leader that is cut off still tries to write them.
func TestSchedulesTickOnceOverFailovers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const schedules = 50
	c := servertest.StartCluster(t, 3, servertest.Options{})
	c.Machine(c.Leader()).SetClock(time.Date(2077, 1, 1, 12, 0, 0, 0, time.UTC))
	for i := range schedules {
		c.MustDo("PUT", fmt.Sprint("/broker/schedules/s", i), `{"cron":"@daily","topic":"t"}`)
	}
	c.Delay(time.Millisecond)
	days := testkit.BriefOrLong(4, 18)
	for day := range days {
		old := c.Leader()
		if day%2 == 0 {
			for _, other := range c.Others(old) { // they store the ticks, and it never hears of that
				c.Block(other, old)
			}
		}
		c.Pass(oneDay)
		if day%2 == 0 {
			c.Leader(old)
			c.Heal()
		} else {
			testkit.Must(t, c.Machine(old).PowerCut())
			c.Start(old)
		}
		c.Holds(old, "t", 0, (day+1)*schedules)
	}
	var page testkit.Page
	r, ticks := c.MustDo("GET", "/broker/consume/t/g/0?limit=1000&consistency=leader", ""), map[string]int{}
	testkit.Must(t, r.JSON(&page))
	if page.Count != days*schedules {
		t.Errorf("%d messages, want %d", page.Count, days*schedules)
	}
	for _, m := range page.Messages {
		name := m.Headers["ayder-schedule"]
		ticks[name]++
		if m.Headers["ayder-schedule-tick"] != fmt.Sprintf("2077-01-%02dT00:00:00Z", 1+ticks[name]) {
			t.Fatalf("message %d of its schedule has %v", ticks[name], m.Headers)
		}
	}
	testkit.Eventually(t, "a follower answers for the leader", func() bool {
		r, _ := c.Ask(c.Follower(), "GET", "/broker/runners", nil)
		return strings.Contains(string(r.Body), `"count":`+strconv.Itoa(schedules))
	})
}
