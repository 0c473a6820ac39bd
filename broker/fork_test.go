package broker

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

func TestWhereHistoriesFork(t *testing.T) {
	id := func(letter string) string { return strings.Repeat(letter, EpochIDBytes) }
	epoch := func(name, branch string, beganMs, after uint64) LogEpoch {
		return LogEpoch{ID: id(name), Branch: id(branch), BeganMs: beganMs, AfterIndex: after, AfterMs: 10 * after}
	}
	// The list has dropped the epoch a. A restore went back into c, and began the branch r.
	log := []LogEpoch{epoch("b", "a", 2, 10), epoch("c", "a", 4, 20), epoch("r", "r", 9, 30), epoch("s", "r", 11, 40)}
	const valid = math.MaxUint64
	for name, c := range map[string]struct {
		epoch, branch        string
		beganMs, index, want uint64
	}{
		"the present epoch":             {"s", "r", 11, 99, valid},
		"an epoch's last frame":         {"c", "a", 4, 30, valid},
		"a frame that was taken back":   {"c", "a", 4, 31, 30},
		"an epoch that was taken back":  {"d", "a", 5, 35, 30},
		"a clone that is still running": {"e", "a", 12, 50, 30},
		"another restore":               {"x", "x", 7, 25, 0},
		"an epoch that is too old":      {"a", "a", 1, 10, valid},
		"what that one has lost":        {"a", "a", 1, 11, 10},
	} {
		h := History{index: c.index, beganMs: c.beganMs}
		copy(h.epoch[:], id(c.epoch))
		copy(h.branch[:], id(c.branch))
		fork, diverged := h.forkIn(log)
		if diverged != (c.want != valid) || (diverged && fork != Fork{Index: c.want, TimeMs: 10 * c.want}) {
			t.Errorf("%s: %v, %v", name, fork, diverged)
		}
	}
	// Nothing shows which frame these epochs have followed, so only what precedes their branch is certain.
	for name, c := range map[string]struct {
		branch               string
		beganMs, index, want uint64
	}{
		"a directory that was copied back":            {"r", 10, 45, 30},
		"a copy with a clock that is behind":          {"r", 12, 50, 30},
		"a copy in a branch whose beginning is gone":  {"a", 3, 22, 0},
		"a copy that is shorter than a later restore": {"a", 5, 25, 0},
	} {
		h := History{index: c.index, beganMs: c.beganMs}
		copy(h.branch[:], id(c.branch))
		if fork, diverged := h.forkIn(log); !diverged || fork != (Fork{c.want, 10 * c.want, true}) {
			t.Errorf("%s: %v, %v", name, fork, diverged)
		}
	}
}

// With --restore-if-empty every start begins a branch, so the log forgets one with each epoch.
func TestWhatIsGivenForOldDataOutlastsTheNextStarts(t *testing.T) {
	var log []LogEpoch
	for n := range uint64(2 * epochsMax) {
		e := LogEpoch{ID: fmt.Sprintf("%05d", n), BeganMs: n + 1, RestoredMs: n + 1, AfterIndex: n, StreamsFrom: n}
		log = append(log, e.following(log, 0))
	}
	now, later := log[:epochsMax], log[epochsGiven:][:epochsMax]
	for index := range uint64(epochsMax) {
		if _, diverged := historyIn(now, index).forkIn(later); diverged {
			t.Fatalf("the history of index %d is lost", index)
		}
		if h := streamHistoryIn(givenEpochs(now), index); !h.IsZero() {
			if _, diverged := h.forkIn(later); diverged {
				t.Fatalf("the history of the stream record %d is lost", index)
			}
		}
	}
}

func TestEpochNumbersGrowAcrossARestore(t *testing.T) {
	for _, wallMs := range []uint64{1, epochNumbersFromMs + 5e9} { // a clock that was never set, or that stands still
		var log []LogEpoch
		for _, id := range []string{"first", "lost1", "lost2"} {
			log = append(log, LogEpoch{ID: id, BeganMs: wallMs}.following(log, wallMs))
		}
		restored := LogEpoch{ID: "again", BeganMs: wallMs, RestoredMs: wallMs}.following(log[:1], wallMs)
		if log[2].Number != log[0].Number+2 || log[2].Branch != "first" ||
			restored.Number <= log[2].Number || restored.Branch != "again" {
			t.Errorf("%+v, then %+v", log, restored)
		}
	}
}

func TestTheSecondRestoreOfABackupHasTheHighestNumber(t *testing.T) {
	const year = 365 * 24 * 3600e3
	for _, backupMs := range []uint64{epochNumbersFromMs + 1000, epochNumbersFromMs + year} {
		restore := func(before []LogEpoch, afterMs uint64) LogEpoch {
			wallMs := epochNumbersFromMs + afterMs
			ms := max(wallMs, backupMs)
			return LogEpoch{BeganMs: ms, RestoredMs: ms}.following(before, wallMs)
		}
		backup := []LogEpoch{restore(nil, 1000)}
		lost := []LogEpoch{restore(backup, 5000)}
		for range 3 { // starts within one second
			lost = append(lost, LogEpoch{BeganMs: lost[0].BeganMs}.following(lost, 0))
		}
		if second := restore(backup, 7000); second.Number <= lost[3].Number {
			t.Errorf("%d, then %d", lost[3].Number, second.Number)
		}
	}
}

func FuzzHistory(f *testing.F) {
	f.Add("zik0zj.1y2p0ij32e8e7.1z141z3.abcde-_012")
	f.Add("1.1.1.")
	f.Fuzz(func(t *testing.T, text string) {
		h, ok := ParseHistory([]byte(text))
		written := h.AppendTo(nil)
		if again, _ := ParseHistory(written); ok && (again != h || len(written) > HistoryBytesMax) {
			t.Errorf("%q came back as %q", text, written)
		}
	})
}

func TestTheFirstRestoreIsKnownAfterItsEpochIsForgotten(t *testing.T) {
	var log []LogEpoch
	for n := range uint64(3 * epochsMax) {
		e, want := LogEpoch{AfterMs: 10 * n}, uint64(0)
		if n == 5 || n == 150 {
			e.RestoredMs = 10*n + 1
		}
		if n >= 5 {
			want = 51
		}
		if log = withEpoch(log, e); reusedFromMs(log) != want || len(log) > epochsMax {
			t.Fatalf("after %d epochs, %d are kept, and offsets are reused from %d", n+1, len(log), reusedFromMs(log))
		}
	}
}
