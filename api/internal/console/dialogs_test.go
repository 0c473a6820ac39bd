package console_test

import "testing"

// A dialog does what it says, to the thing that it names.

// A limit that a topic does not set comes from the policy for all topics, and a partition's own goes before both.
func TestRetentionPreviewKnowsAllPolicies(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics", `{"name":"t","partitions":2,"max_bytes":1073741824}`)
	post(t, s, "/broker/retention", `{"topic":"*","max_bytes":1}`)
	post(t, s, "/broker/retention", `{"topic":"t","partition":1,"max_bytes":1073741824}`)
	post(t, s, "/broker/topics/t/produce-ndjson?partition=0&envelope=1", numbered(0, 100))
	post(t, s, "/broker/topics/t/produce-ndjson?partition=1&envelope=1", numbered(0, 50))
	p.open(s.Addr, "dev", "#/topics/t")
	p.press("Change retention")
	p.sees("No stored message is deleted now.")
	p.fill("Size limit per partition (MiB)", "")
	p.sees("About 100 of 150 messages")
	p.sees("at most 1 B per partition before compression. " +
		"Where this topic sets no limit, the policy for all topics applies.")
	p.sees("1 partition has limits of its own")
	p.mustBeClean()
}

// hold keeps back the requests whose address has a part, until release.
func (p *tab) hold(part string) {
	p.Helper()
	p.run(`const real = fetch, gate = new Promise((open) => { window.release = open; });
		window.held = [];
		window.fetch = (url, options) => {
			if (!url.includes(` + quoted(part) + `)) return real(url, options);
			held.push(gate.then(() => real(url, options)));
			return held.at(-1);
		}`)
}

// release lets the requests go, and gives the page a few round trips to act on the answers.
func (p *tab) release() {
	p.Helper()
	p.run(`release(); await Promise.allSettled(held); for (let i = 0; i < 10; i++) await fetch("/health")`)
}

// A dialog that is slow to open must not appear over another topic's page, where it would be taken for that topic's.
func TestDialogStaysWithItsTopic(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/left/produce", "x")
	post(t, s, "/broker/topics/reached/produce", "x")
	p.open(s.Addr, "dev", "#/topics")
	for _, button := range []string{"Delete old messages", "Change retention", "Delete"} {
		p.view("#/topics/left")
		p.until(`document.querySelector("h1").textContent === "left"`)
		p.hold("limit=5&")
		p.press(button)
		p.until(`held.length`)
		p.view("#/topics/reached")
		p.until(`document.querySelector("h1").textContent === "reached"`)
		p.release()
		if title := p.ask(`document.querySelector("dialog h2")?.textContent ?? ""`); title != "" {
			t.Errorf("%q has opened over another topic", title)
		}
	}
	p.press("Delete old messages")
	p.sees("Delete old messages of reached")
	p.mustBeClean()
}

// Once a change is sent, the dialog neither offers to cancel it nor sends it again.
func TestDialogWhileItsChangeIsUnderWay(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/underway/produce-ndjson?partition=0&envelope=1", numbered(0, 10))
	p.open(s.Addr, "dev", "#/topics/underway")
	p.press("Delete old messages")
	p.sees("10 of 10 messages")
	p.hold("/delete-before")
	p.press("Delete the messages")
	p.fill("Time", "2024-01-01T00:00:03")
	p.sees("3 of 10 messages")
	offered := p.ask(`[...document.querySelectorAll("dialog button:enabled")].map((b) => b.textContent)`)
	if offered != "" {
		t.Errorf("it offers: %s", offered)
	}
	p.keys(escape)
	p.run(`release()`) // the announcement fades, so it is looked for at once
	p.sees("Deleted 10 messages")
	if sent := p.ask(`held.length`); sent != "1" {
		t.Errorf("it was sent %s times", sent)
	}
	p.mustBeClean()
}

// After a refusal, the plan of an earlier preview cannot be sent while the fields say something else.
func TestDialogSendsNoStalePlan(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/stale/produce-ndjson?partition=0&envelope=1", numbered(0, 10))
	p.open(s.Addr, "reader", "#/topics/stale")
	p.press("Delete old messages")
	p.sees("10 of 10 messages")
	p.hold("/delete-before")
	p.press("Delete the messages")
	p.fill("Time", "")
	p.sees("Choose a time.")
	p.release()
	p.sees("Permission denied")
	if p.ask(`document.querySelector("dialog [type=submit]").disabled`) != "true" {
		t.Error("it can be sent without a preview")
	}
}

// Retention does not wait for a queue, and a topic takes its queues with it.
func TestDeletionsNameQueues(t *testing.T) {
	p, s := newTab(t), server(t)
	deadLetter(t, s)
	post(t, s, "/broker/topics/jobs2/produce", "x")
	post(t, s, "/broker/queues/jobs2/other/take", "")
	p.open(s.Addr, "dev", "#/topics/jobs")
	p.press("Delete old messages")
	p.fill("Delete before", "end")
	p.sees("The queue mail has not finished 2 messages.")
	if p.ask(`document.querySelector("dialog").innerText.includes("other")`) != "false" {
		t.Error("it names a queue of another topic")
	}
	p.press("Cancel")
	p.press("Delete")
	p.sees("Its queues are deleted too: mail.")
	p.mustBeClean()
}
