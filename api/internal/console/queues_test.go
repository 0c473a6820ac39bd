package console_test

import (
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// deadLetter makes the queue jobs/mail: one message was rejected, one is in flight, and one waits.
func deadLetter(t *testing.T, s *servertest.Server) {
	t.Helper()
	const queue = "/broker/queues/jobs/mail"
	post(t, s, "/broker/topics/jobs/produce-ndjson?partition=0", "\"poison\"\n2\n3\n")
	var taken struct{ Messages []struct{ Receipt string } }
	r, err := s.Connect(t).Post(queue+"/take?limit=2&lease_ms=600000", nil)
	if err != nil || r.JSON(&taken) != nil || len(taken.Messages) != 2 {
		t.Fatalf("%s %v", r.Body, err)
	}
	post(t, s, queue+"/reject", `{"receipts":[`+quoted(taken.Messages[0].Receipt)+`]}`)
}

func TestQueues(t *testing.T) {
	p, s := newTab(t), server(t)
	deadLetter(t, s)
	p.open(s.Addr, "dev", "#/queues")
	for _, waitingInFlightAndDead := range []int{1, 2, 5} {
		p.column("Queues", waitingInFlightAndDead, "1")
	}
	p.press("jobs/mail")
	p.press("Show dead letters")
	p.sees(`"poison"`)
	p.view("#/queues/jobs/mail")
	p.press("Change settings")
	p.fill("Lease (seconds)", "90")
	p.fill("Dispatch", "fair")
	p.sees("within 1.5 min")
	p.press("Save")
	p.sees("The settings are changed.")
	mustSay(t, s, "/broker/queues/jobs/mail", `"lease_ms":90000`)
	mustSay(t, s, "/broker/queues/jobs/mail", `"dispatch":"fair"`)
	p.sees("Fairly: each partition in turn")
	p.press("Give dead letters back")
	p.sees("get 1 message again")
	p.press("Give them back")
	p.sees("Gave back 1 message.")
	p.press("Queues")
	p.column("Queues", 1, "2")
	p.column("Queues", 5, "0")
	p.mustBeClean()
}

func TestQueueControl(t *testing.T) {
	p, s := newTab(t), server(t)
	deadLetter(t, s)
	p.open(s.Addr, "dev", "#/queues/jobs/mail")
	p.sees("Give dead letters back")
	p.sees("leased until")
	p.press("Discard")
	p.press("Yes, discard")
	p.sees("The job is cancelled.")
	p.fill("Show", "dead")
	p.press("Retry")
	p.press("Yes, retry")
	p.sees("The message is given back.")
	p.press("Pause")
	p.press("Pause it")
	p.sees("no more while paused")
	p.press("Purge")
	p.fill("Type mail to confirm", "mail")
	p.press("Purge it")
	p.sees("Cancelled 2 jobs.")
	p.mustBeClean()
}

func TestAQueueAtALimit(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/jobs/produce-ndjson?partition=0", strings.Repeat("1\n", 1200))
	for range 2 {
		post(t, s, "/broker/queues/jobs/mail/take?limit=550&lease_ms=600000", "")
	}
	s.SetMemoryFull(true)
	p.open(s.Addr, "dev", "#/queues")
	p.column("Queues", 6, "limited by memory_full")
	p.press("jobs/mail")
	p.sees("hands out no new jobs. The memory of a server is full.")
	s.SetMemoryFull(false)
	p.press("Queues")
	p.column("Queues", 6, "active")
	p.mustBeClean()
}

func TestANewDeadLetterAppearsInTheOpenList(t *testing.T) {
	p, s := newTab(t), server(t)
	deadLetter(t, s)
	p.open(s.Addr, "dev", "#/queues/jobs/mail")
	p.fill("Show", "dead")
	p.sees("Retry")
	var taken struct{ Messages []struct{ Receipt string } }
	r := s.Connect(t).MustDo(t, "POST", "/broker/queues/jobs/mail/take", "")
	testkit.Must(t, r.JSON(&taken))
	post(t, s, "/broker/queues/jobs/mail/reject", `{"receipts":[`+quoted(taken.Messages[0].Receipt)+`]}`)
	p.column("Jobs", 0, "jobs.mail.dead/0/0 jobs.mail.dead/0/1")
	p.mustBeClean()
}
