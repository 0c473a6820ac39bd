package integration

import (
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

// twice is part of the warning of a link whose source has lost what was copied.
const twice = "arrive twice"

// expectWarning looks in all places that show a link's warning.
func (r *linkRig) expectWarning(want bool) {
	r.t.Helper()
	problems := string(r.edge.must("GET", "/admin/problems", "").Body)
	described := clitest.Must(r.t, r.edge.machines[0].Addr, "", "link", "describe", "l", "-o", "table")
	for place, has := range map[string]bool{
		"the status":       strings.Contains(r.await("running 0").Warning, twice),
		"the problems":     strings.Contains(problems, twice),
		"the command line": strings.Contains(described, twice),
		"the metrics": strings.Contains(string(r.edge.must("GET", "/metrics", "").Body),
			`ayder_link_warning{name="l"} 1`),
	} {
		if has != want {
			r.t.Fatalf("%s: a warning is %v, want %v", place, has, want)
		}
	}
	if want && !strings.Contains(problems, `"kind":"link","severity":"notice"`) {
		r.t.Fatal(problems)
	}
}

func TestALinkWarnsOfRepeatsUntilThatIsDismissed(t *testing.T) {
	testkit.Slow(t)
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.define("")
		r.copied("", "a")
		disks := r.source.backup()
		r.copied("a", "b")
		r.expectWarning(false)
		r.source.restore(disks)
		r.copied("a b", "b") // as a link into the source does
		r.expectWarning(true)
		r.edge.backup()
		r.define("")
		r.expectWarning(true)
		r.edge.must("POST", linkPath+"/resume", "")
		r.edge.backup()
		r.copied("a b b", "c")
		r.expectWarning(false)
	})
}

func TestALinkWarnsOfRepeatsFromATopicThatIsMadeAnew(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	r.copied("", "a")
	r.source.must("DELETE", "/broker/topics/from", "")
	r.copied("a", "a")
	r.expectWarning(true)
}

func TestALinkWarnsOfRepeatsWhenItIsResumedAfterARestore(t *testing.T) {
	r := startLink(t, pullLink)
	r.define("")
	r.copied("", "a")
	disks := r.source.backup()
	r.copied("a", "b")
	r.loseTrails()
	r.source.restore(disks)
	r.await("diverged")
	r.edge.must("POST", linkPath+"/resume", `{"offset":0}`)
	r.destination.awaitWords("to", "a b a")
	r.expectWarning(true)
}

// The link goes back to its former writers, whose body is from before the warning.
func TestALinkKeepsItsWarningWhenItsDestinationIsRestored(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	r.copied("", "a")
	disks := r.source.backup()
	r.copied("a", "b")
	r.source.restore(disks)
	r.copied("a b", "b")
	r.define(`,"paused":true`)
	r.centre.wipe()
	r.define("")
	r.centre.awaitWords("to", "a b")
	r.expectWarning(true)
}

func TestALinksWarningOutlastsAFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	r := startLinkRig(t, pushLink, 3, "--partitions=1")
	r.source.createTopic("from", 1)
	r.define("")
	r.copied("", "a")
	disks := r.source.backup()
	r.copied("a", "b")
	r.source.restore(disks)
	r.copied("a b", "b")
	leader := r.edge.cluster.Leader()
	r.edge.cluster.Crash(leader)
	r.edge.cluster.Leader(leader)
	r.edge.cluster.Start(leader)
	if st := r.await("running 0"); !strings.Contains(st.Warning, twice) {
		t.Fatalf("%+v", st)
	}
}
