package console_test

import (
	"testing"
	"time"
)

func TestRunners(t *testing.T) {
	p, s := newTab(t), server(t)
	c := s.Connect(t)
	c.MustDo(t, "PUT", "/broker/schedules/nightly", `{"cron":"0 3 * * *","zone":"Asia/Tokyo","topic":"jobs","key":"k",`+
		`"skip_if_busy":"w"}`)
	p.open(s.Addr, "dev", "#/runners")
	p.column("Runners", 2, "running")
	c.MustDo(t, "DELETE", "/broker/topics/jobs", "")
	s.Pass(time.Minute)
	p.column("Runners", 2, "failing")
	p.sees("does not exist")
	p.press("nightly")
	p.sees("T03:00:00+09:00")
	p.press("Pause")
	p.press("Pause the schedule")
	p.sees("Resume")
	mustSay(t, s, "/broker/schedules/nightly", `"key":"k","value":"","paused":true,"skip_if_busy":"w"`)
	post(t, s, "/broker/topics", `{"name":"jobs"}`)
	p.press("Run now")
	p.press("Produce its message")
	p.sees("The message is produced.")
	p.press("Run now")
	p.press("Produce its message")
	p.sees("has not finished offset 0")
	p.press("Cancel")
	p.press("Delete")
	p.fill("Type nightly to confirm", "nightly")
	p.press("Delete the schedule")
	p.sees("There is no link, push or schedule yet.")
}

func TestALongReasonBreaksNoOtherColumn(t *testing.T) {
	p, s := newTab(t), server(t)
	s.Connect(t).MustDo(t, "PUT", "/broker/schedules/nightly", `{"cron":"@daily","topic":"orders"}`)
	p.open(s.Addr, "dev", "#/runners")
	p.sees("nightly")
	p.change("/broker/runners", `data.runners[0].reason = "it was refused, and told why at length; ".repeat(9)`)
	p.sees("at length")
	for _, width := range []int64{1360, 1240, 900, 700, 320} {
		p.size(width, 800)
		broken := p.ask(`[...document.querySelector("tbody tr").cells].slice(0, -1).filter((cell) => {
			const range = new Range();
			range.selectNodeContents(cell.firstChild);
			return range.getBoundingClientRect().height > 30;
		}).map((cell) => cell.innerText)`)
		cut := p.ask(`document.querySelector("table").offsetWidth > document.querySelector(".table").offsetWidth`)
		if broken != "" || cut == "true" {
			t.Errorf("at %d the table is cut off, or has broken %q", width, broken)
		}
	}
}

func TestLinks(t *testing.T) {
	p, s := newTab(t), server(t)
	s.Connect(t).MustDo(t, "PUT", "/broker/links/plant-7", `{"remote":"centre","push":"readings","paused":true}`)
	p.open(s.Addr, "dev", "#/runners")
	p.press("plant-7")
	p.sees("readings on centre")
	p.press("Resume")
	p.press("Resume the link")
	p.sees("has no --remotes-file")
	p.change("/broker/links/plant-7", `data.warning = "some arrive twice. A resume clears this"`)
	p.sees("some arrive twice")
	p.press("Dismiss warning")
	p.press("Dismiss the warning")
	p.press("Pause")
	p.press("Pause the link")
	p.sees("Resume")
	p.press("Delete")
	p.fill("Type plant-7 to confirm", "plant-7")
	p.press("Delete the link")
	p.sees("There is no link, push or schedule yet.")
}

func TestEdges(t *testing.T) {
	p, s := newTab(t), server(t)
	post(t, s, "/broker/topics/readings/link-open", `{"link":"plant-7","history":"h","partitions":1}`)
	p.open(s.Addr, "dev", "#/runners")
	p.column("Edges", 3, "connected")
	s.Pass(time.Hour)
	p.column("Edges", 3, "silent")
	p.press("Forget")
	p.fill("Type plant-7 to confirm", "plant-7")
	p.press("Forget the edge")
	p.sees("Edge plant-7 is forgotten.")
	mustSay(t, s, "/broker/edges", `"edges":[]`)
}
