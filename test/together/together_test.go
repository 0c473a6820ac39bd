package together

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

const (
	longForm     = 3 * time.Minute // unless TOGETHER_FOR says otherwise
	trialLength  = 50              // disturbances in the long form; it bounds the model, the logs and the backups
	verifyEvery  = 10              // disturbances, in the long form
	recoverOneIn = 3               // after the other disturbances, what they have done goes on during the next
)

// disturbance is something that goes wrong. One that needs a calm beginning calls recover itself.
type disturbance struct {
	name   string
	traits traits
	do     func(*trial, *node)
}

type traits int

const (
	clusterOnly   traits = 1 << iota
	bestOnCluster        // the brief form has it on three nodes, and not on one
	everyday             // it is not aimed at the backup, so the brief form saves the restore after it
)

var disturbances = []disturbance{
	{"restart", bestOnCluster | everyday, (*trial).restart},
	{"absence", bestOnCluster | everyday, (*trial).stayAway},
	{"blackout", everyday, (*trial).blackout},
	{"partition", clusterOnly | everyday, (*trial).cutOff},
	{"transfer", clusterOnly | everyday, (*trial).transfer},
	{"standby", clusterOnly | everyday, (*trial).joinStandby},
	{"full-disk", bestOnCluster | everyday, (*trial).fillDisk},
	{"full-memory", everyday, (*trial).fillMemory},
	{"time", everyday, (*trial).letTimePass},
	{"erase", everyday, (*trial).eraseUnderLoad},
	{"clock", 0, (*trial).jumpClock},

	{"restore", everyday, (*trial).goBack},
	{"outrun", everyday, (*trial).outrunReaders},

	{"killed", everyday, (*trial).copyKilledNode},
	{"survivor", bestOnCluster | everyday, (*trial).copySurvivor},

	{"front", bestOnCluster, (*trial).loseFront},
	{"gap", clusterOnly, (*trial).loseSegment},
	{"flip", 0, (*trial).flipOldSegment},
	{"rewritten", bestOnCluster, (*trial).flipRewrittenSegment},
	{"tail", clusterOnly, (*trial).flipTail},
	{"sidecar", clusterOnly | everyday, (*trial).harmSidecar},

	{"errors", 0, rudely(fails)},
	{"stalls", 0, rudely(stalls)},
	{"lost-answers", 0, rudely(losesAnswer)},
	{"late", 0, rudely(arrivesLate)},
	{"full-place", 0, (*trial).fillPlace},
	{"emptied", 0, (*trial).emptyPlace},
	{"deleted", 0, (*trial).deleteObject},
	{"changed", 0, (*trial).changeObject},
	{"archived", 0, (*trial).archiveObject},
}

func TestOneNode(t *testing.T) { run(t, 1) }

func TestThreeNodes(t *testing.T) { run(t, 3) }

func run(t *testing.T, voters int) {
	testkit.Slow(t)
	t.Parallel()
	length := durationOf(t, "TOGETHER_FOR", testkit.BriefOrLong(0, longForm))
	chosen, counts := choose(t, voters, length == 0), &counts{of: map[string]int{}}
	defer func() { t.Logf("done and checked:\n%s", counts) }()
	programs := choosePrograms(t, length == 0)
	if length == 0 {
		tr := begin(t, voters, chosen, programs, counts)
		for _, i := range tr.random.Perm(len(chosen)) {
			tr.disturb(chosen[i], chosen[i].traits&everyday == 0)
		}
		tr.verify()
		return
	}
	for i, end := 1, time.Now().Add(length); time.Now().Before(end); i++ {
		t.Run(fmt.Sprint("trial", i), func(t *testing.T) {
			tr := begin(t, voters, chosen, programs, counts)
			for done := 0; done < trialLength && time.Now().Before(end); done += verifyEvery {
				for range verifyEvery {
					tr.disturb(pick(tr.random, chosen...), true)
				}
				tr.verify()
			}
		})
	}
}

func (tr *trial) disturb(d disturbance, thenRestore bool) {
	n := tr.anyNode()
	tr.during(d.name)
	tr.counts.add("disturbances: "+d.name, 1)
	pick(tr.random, tr.readers...).hold() // until the trial recovers
	d.do(tr, n)
	if thenRestore {
		tr.checkBackup(n)
	}
	if tr.random.IntN(recoverOneIn) == 0 {
		tr.recover()
	}
}

// choose divides the disturbances between the two tests in the brief form, unless TOGETHER_ONLY names some.
func choose(t *testing.T, voters int, brief bool) []disturbance {
	only, skip := namesIn(t, "TOGETHER_ONLY"), namesIn(t, "TOGETHER_SKIP")
	chosen := slices.DeleteFunc(slices.Clone(disturbances), func(d disturbance) bool {
		switch {
		case slices.Contains(skip, d.name), d.traits&clusterOnly != 0 && voters == 1:
			return true
		case len(only) > 0:
			return !slices.Contains(only, d.name)
		}
		onCluster := d.traits&(clusterOnly|bestOnCluster) != 0
		return brief && onCluster != (voters > 1)
	})
	if len(chosen) == 0 {
		t.Skip("none of the chosen disturbances is for this number of nodes")
	}
	return chosen
}

func namesIn(t *testing.T, variable string) []string {
	names := strings.Fields(strings.ReplaceAll(os.Getenv(variable), ",", " "))
	for _, name := range names {
		if !includes(disturbances, name) {
			t.Fatalf("%s: there is no disturbance %q", variable, name)
		}
	}
	return names
}

func includes(all []disturbance, name string) bool {
	return slices.ContainsFunc(all, func(d disturbance) bool { return d.name == name })
}

func durationOf(t *testing.T, variable string, otherwise time.Duration) time.Duration {
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return d
}
