package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/broker"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

const (
	guestGrant   = ",read=hr.pay"
	guestsTokens = "dev\nhr@read+write+admin/hr.\nother@read+write+admin/other.\n" +
		"guest@read+write+admin/guest." + guestGrant + ";name=guest\n"
	guestsCopy = ` {"name":"guest.p","into":"guest.rows","query":{"source":{"topic":"hr.pay"}}}`
	guestsPath = " /broker/pipelines/guest.p"
	noRights   = "has lost a right"
)

// outrun has another pipeline copy all that hr.pay has, so one that was running would have had its turn.
func (c bearer) outrun(messages int) {
	c.t.Helper()
	c.expect(201, `POST /broker/pipelines {"name":"witness","into":"witness","query":{"source":{"topic":"hr.pay"}}}`)
	c.awaitText("GET /broker/pipelines/witness", fmt.Sprintf(`"rows":%d,`, messages))
	c.expect(200, "DELETE /broker/pipelines/witness")
}

func TestAPipelineWaitsForARevokedRight(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, guestsTokens)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	as := func(token string) bearer { return connectWith(t, s.Addr, token) }
	const produce = `POST /broker/topics/hr.pay/produce {"n":1}`
	as("hr").expect(200, produce)
	as("guest").expect(201, "POST /broker/pipelines"+guestsCopy)
	as("guest").awaitText("GET"+guestsPath, `"rows":1,`)
	as("hr").expect(403, "DELETE"+guestsPath)

	file.replace(guestGrant, "")
	s.Reload()
	as("hr").expect(200, produce)
	for range 2 {
		as("dev").outrun(2)
		as("dev").expectText(200, "GET"+guestsPath, `"lag":1,"rows":1,`)
		as("dev").expectText(200, "GET"+guestsPath, `"state":"waiting","reason":"the token that defined it`)
		for token, told := range map[string]bool{"hr": true, "guest": true, "other": false} {
			if got := as(token).expect(200, "GET /admin/problems"); strings.Contains(got, "pipeline_rights") != told ||
				strings.Contains(got, "(token ") {
				t.Errorf("%s is shown %s", token, got)
			}
		}
		testkit.Must(t, s.PowerCut())
		s.Start()
	}

	file.replace(";name=guest", guestGrant+";name=guest")
	s.Reload()
	as("guest").awaitText("GET"+guestsPath, `"lag":0,"rows":2,`)

	file.replace(guestGrant, "")
	s.Reload()
	as("hr").expect(200, produce)
	as("guest").expect(403, "PUT"+guestsPath+guestsCopy)
	as("dev").expect(200, "PUT"+guestsPath+guestsCopy)
	as("dev").awaitText("GET"+guestsPath, `"lag":0,"rows":3,`)
	as("guest").expect(403, "DELETE"+guestsPath)
}

func TestAPipelineWithoutRightsKeepsItsWindows(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, strings.Replace(guestsTokens, "read+write+admin/guest.", "write+admin/*,view/guest.", 1))
	s := servertest.Start(t, servertest.Options{Env: file.env(), Args: []string{"--partitions=1"}})
	root, guest := connectWith(t, s.Addr, "dev"), connectWith(t, s.Addr, "guest")
	produce := func(ms int) { root.expect(200, fmt.Sprintf(`POST /broker/topics/hr.pay/produce {"at":%d}`, ms)) }
	produce(1000)
	guest.expect(201, `POST /broker/pipelines {"name":"guest.p","into":"guest.rows",`+
		`"query":{"source":{"topic":"hr.pay"},"window":{"size_ms":1000,"ts_field":"at"},`+
		`"aggregate":{"measures":[{"op":"count"}]}}}`)
	root.awaitText("GET"+guestsPath, `"scanned":1,`)
	file.replace(guestGrant, "")
	s.Reload()
	root.awaitText("GET"+guestsPath, `"memory_bytes":0,`)
	produce(1001)
	produce(5000)
	root.outrun(3)
	root.expectText(200, "GET"+guestsPath, `"lag":2,"rows":0,`)
	file.replace(";name=guest", guestGrant+";name=guest")
	s.Reload()
	root.awaitText("GET /broker/consume/guest.rows/g/0?offset=earliest", `count\":2`)

	file.replace(guestGrant, "")
	s.Reload()
	connectWith(t, s.Addr, "other").expect(403, "DELETE"+guestsPath)
	guest.expect(200, "DELETE"+guestsPath)
}

func TestANewLeaderLetsRevokedWorkWait(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, guestsTokens)
	g := servertest.StartCluster(t, 3, servertest.Options{Env: file.env()})
	as := func(token string) bearer { return connectWith(t, g.Leader().Addr(), token) }
	reload := func(old, text string) {
		file.replace(old, text)
		for _, n := range g.Nodes {
			g.Machine(n).Reload()
		}
	}
	const produce, schedule = `POST /broker/topics/hr.pay/produce {"n":1}`, " /broker/schedules/guest.s"
	as("hr").expect(200, produce)
	as("guest").expect(201, "POST /broker/pipelines"+guestsCopy)
	as("guest").expect(201, "PUT"+schedule+` {"cron":"0 0 * * *","topic":"guest.ticks"}`)
	as("guest").awaitText("GET"+guestsPath, `"rows":1,`)
	before := file.text
	reload("guest@read+write+admin/guest."+guestGrant+";name=guest\n", "")
	g.Lead(g.Follower())
	as("hr").expect(200, produce)
	as("dev").outrun(2)
	as("dev").expectText(200, "GET"+guestsPath, `"lag":1,"rows":1,`)
	as("dev").awaitText("GET"+schedule, noRights)
	reload(file.text, before)
	as("guest").awaitText("GET"+guestsPath, `"lag":0,"rows":2,`)
	as("guest").awaitText("GET"+schedule, `"state":"running"`)
}

func TestAPushWaitsForARevokedRight(t *testing.T) {
	t.Parallel()
	r, file := startReceiver(t, nil), newTokenFile(t, "dev\nguest@read+admin=jobs,read+admin=r;name=guest\n")
	r.Server = servertest.Start(t, servertest.Options{Args: r.flags, Env: file.env()})
	r.c = r.Connect(t)
	testkit.Must(t, r.c.CreateTopic("jobs", 1))
	connectWith(t, r.Addr, "guest").expect(201, "PUT "+pushEndpoint+` {"remote":"r"}`)
	granted := file.text
	for i, revoked := range []string{"read+admin=jobs,", ",read+admin=r"} {
		file.replace(revoked, "")
		r.Reload()
		r.await(pushEndpoint, `"state":"failing"`, noRights)
		r.produce(1, fmt.Sprint(i))
		testkit.Must(t, r.Stop())
		r.Start()
		r.c = r.Connect(t)
		r.await("/admin/problems", noRights)
		r.await(pushGroup, `"in_flight":0`, fmt.Sprintf(`"acked":%d`, i))
		if len(r.got) != 0 {
			t.Fatalf("a job was sent without %s", revoked)
		}
		if i == 0 {
			file.replace(file.text, granted)
			r.Reload()
		} else {
			r.do("PUT", pushEndpoint, `{}`)
		}
		if got := string(r.next().body); got != fmt.Sprint(i) {
			t.Errorf("job %d is %s", i, got)
		}
		r.await(pushGroup, fmt.Sprintf(`"acked":%d`, i+1))
	}
}

func TestAScheduleWaitsOnceItsTokenHasExpired(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, guestsTokens)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	expiry := ";expires=" + s.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	file.replace(";name=guest", ";name=guest"+expiry)
	s.Reload()
	const schedule, ticks = " /broker/schedules/guest.s", "GET /broker/consume/guest.ticks/g/0?offset=earliest"
	at := s.Now().Add(12 * time.Hour).UTC()
	connectWith(t, s.Addr, "guest").expect(201,
		fmt.Sprintf(`PUT%s {"cron":"0 %d * * *","topic":"guest.ticks","value":"tick"}`, schedule, at.Hour()))
	s.Pass(2 * time.Hour)
	root := connectWith(t, s.Addr, "dev")
	root.awaitText("GET"+schedule, noRights)
	s.Pass(2 * oneDay)
	root.expectText(200, "GET"+schedule, `"successes":0`)
	file.replace(expiry, "")
	s.Reload()
	root.awaitText(ticks, `"ayder-schedule-missed":"1"`)
}

func TestWorkWithoutACreatorKeepsRunning(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, "viewer@read\n")
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	c, cancel := s.Broker().OwnCall()
	defer cancel()
	d, _, err := c.PutSchedule("old", broker.ScheduleSpec{Cron: "0 0 * * *", Topic: "ticks"})
	if err != nil || strings.Contains(string(d.Body), "creator") {
		t.Fatal(d, err)
	}
	testkit.Must(t, s.Stop())
	s.Pass(oneDay)
	s.Start()
	connectWith(t, s.Addr, "viewer").awaitText("GET /broker/schedules/old", `"last_tick"`)
}

func TestALinkWaitsForARevokedRight(t *testing.T) {
	t.Parallel()
	far := servertest.Start(t, servertest.Options{})
	file := newTokenFile(t, "dev\nops@read+write+admin;name=ops\n")
	remotes := "far http://" + far.Addr + " token-file=" + newTokenFile(t, "dev").path
	s := servertest.Start(t, servertest.Options{Env: file.env(), Args: testkit.MustPushFlags(t, remotes)})
	root := connectWith(t, s.Addr, "dev")
	const link, spec = " /broker/links/l", ` {"remote":"far","push":"hr.pay"}`
	connectWith(t, s.Addr, "ops").expect(201, "PUT"+link+spec)
	root.awaitText("GET"+link, `"state":"running"`)
	file.replace("admin;", "admin/ops.;")
	s.Reload()
	root.awaitText("GET"+link, noRights)
	root.expect(200, `POST /broker/topics/hr.pay/produce {"n":1}`)
	root.expect(200, "POST"+link+"/resume") // which takes nothing over
	root.awaitText("GET"+link, noRights)
	root.outrun(1)
	root.expectText(200, "GET"+link, `"lag":1,`)
	root.expect(200, "PUT"+link+spec)
	root.awaitText("GET"+link, `"lag":0,`)
}

func TestWorkGoesOnWithoutTheAdminRole(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, guestsTokens)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	root, guest := connectWith(t, s.Addr, "dev"), connectWith(t, s.Addr, "guest")
	const schedule = " /broker/schedules/guest.s"
	root.expect(200, `POST /broker/topics/hr.pay/produce {"n":1}`)
	guest.expect(201, "POST /broker/pipelines"+guestsCopy)
	guest.expect(201, "PUT"+schedule+` {"cron":"0 0 * * *","topic":"guest.ticks"}`)
	file.replace("read+write+admin/guest.", "read+write/guest.")
	s.Reload()
	if got := root.expect(200, "GET"+guestsPath); strings.Contains(got, noRights) {
		t.Fatalf("the pipeline waits for a role that it does not use: %s", got)
	}
	s.Pass(oneDay)
	root.awaitText("GET"+schedule, `"last_tick"`)
	file.replace("read+write/guest.", "read+admin/guest.")
	s.Reload()
	root.awaitText("GET"+guestsPath, noRights)
	root.awaitText("GET"+schedule, noRights)
}

func TestWorkOfDevModeGoesOnWithTokens(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{})
	dev := connectWith(t, s.Addr, "dev")
	dev.expect(200, `POST /broker/topics/hr.pay/produce {"n":1}`)
	dev.expect(201, "POST /broker/pipelines"+guestsCopy)
	testkit.Must(t, s.PowerCut())
	s.Env = newTokenFile(t, "ops@admin\napp@read+write\n").env()
	s.Start()
	app := connectWith(t, s.Addr, "app")
	app.expect(200, `POST /broker/topics/hr.pay/produce {"n":2}`)
	app.awaitText("GET"+guestsPath, `"rows":2,`)
}

func TestRepeatingItsCreationTakesOverAWaitingPipeline(t *testing.T) {
	t.Parallel()
	file := newTokenFile(t, guestsTokens)
	s := servertest.Start(t, servertest.Options{Env: file.env()})
	root := connectWith(t, s.Addr, "dev")
	const create, produce = "POST /broker/pipelines" + guestsCopy, `POST /broker/topics/hr.pay/produce {"n":1}`
	root.expect(200, produce)
	connectWith(t, s.Addr, "guest").expect(201, create)
	root.awaitText("GET"+guestsPath, `"rows":1,`)
	root.expect(200, create) // while it runs, this changes nothing
	file.replace(guestGrant, "")
	s.Reload()
	root.awaitText("GET"+guestsPath, noRights)
	root.expect(200, produce)
	connectWith(t, s.Addr, "guest").expect(403, create)
	root.expect(200, create)
	if got := root.expect(200, "GET"+guestsPath); strings.Contains(got, noRights) {
		t.Fatalf("its creation has succeeded, and it does not run: %s", got)
	}
	root.awaitText("GET"+guestsPath, `"lag":0,"rows":2,`)
}

func TestAPushWaitsOnceItsTokenMayOnlyView(t *testing.T) {
	t.Parallel()
	r, file := startReceiver(t, nil), newTokenFile(t, "dev\nops@read+admin;name=ops\n")
	r.Server = servertest.Start(t, servertest.Options{Args: r.flags, Env: file.env()})
	r.c = r.Connect(t)
	testkit.Must(t, r.c.CreateTopic("jobs", 1))
	ops := connectWith(t, r.Addr, "ops")
	ops.expect(201, "PUT "+pushEndpoint+` {"remote":"r"}`)
	file.replace("read+", "view+")
	r.Reload()
	ops.expect(403, "PUT "+pushEndpoint+` {"remote":"r"}`)
	r.await(pushEndpoint, `"state":"failing"`, noRights)
}
