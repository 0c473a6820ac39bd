package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestAnOrderedGroupOnThreeNodes(t *testing.T) {
	testkit.Slow(t)
	var out strings.Builder
	args := []string{"-jobs=20000", "-ordered", "-bin", proc.Binary(t), "-dir", t.TempDir(), "--"}
	args = append(args, "--loops=3", "--shards=2") // so that the batches of two shards share entries
	code := run(append(args, testkit.SmallLog...), &out, &out)
	t.Log(&out)
	if code != 0 || !strings.Contains(out.String(), "no fault") {
		t.Errorf("exit status %d", code)
	}
}

func TestAuditFindsFaults(t *testing.T) {
	for want, spoil := range map[string]func(*ledger){
		"":                  func(*ledger) {},
		"no worker got it":  func(l *ledger) { l.jobs[1] = nil },
		"nobody has":        func(l *ledger) { l.jobs[1][0].outcome = tooLate },
		"within one lease":  func(l *ledger) { l.jobs[1] = append(l.jobs[1], &delivery{attempt: 2, untilMs: 1000}) },
		"after it was":      func(l *ledger) { l.jobs[1] = append(l.jobs[1], &delivery{attempt: 2, untilMs: 9000}) },
		"has 2 dead":        func(l *ledger) { l.letter(0) },
		"of its key was do": func(l *ledger) { l.jobs[1][0].untilMs = 2 * keys },
	} {
		l := newLedger(keys+2, true)
		for job := range l.jobs {
			l.jobs[job] = []*delivery{{attempt: 1, untilMs: int64(job), outcome: confirmed}}
			if job%poisonEvery == 0 {
				l.letter(job)
				l.jobs[job] = append(l.jobs[job], &delivery{redriven: true, attempt: 1, outcome: confirmed})
			}
		}
		spoil(l)
		err := l.audit(io.Discard)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
