//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"ayder/client"
	"ayder/internal/health"
)

// Faults that can cause the same.
var (
	clockFaults  = []string{"clock", "year-ahead"}
	damageFaults = []string{"damage", "last-copy", "lost-file", "sidecar"}

	copyBackFaults = []string{"copy-back", "behind-backup", "wrong-copy"}
	forkFaults     = slices.Concat(copyBackFaults, []string{"restore", "restore-if-empty", "restore-copy", "take-over"})
	fileLossFaults = slices.Concat(forkFaults, []string{"harmed-bucket", "lying-bucket", "wrong-bucket"})
)

// causes are the faults of which a problem needs one. Any other kind needs just some fault.
var causes = map[health.Kind][]string{
	health.Clock:      clockFaults,
	health.Damage:     damageFaults,
	health.Restored:   forkFaults,
	health.Link:       forkFaults,
	health.DiskFull:   {"full-disk"},
	health.DiskLow:    {"full-disk"},
	health.LogStopped: {"eio", "full-disk"},
	health.MemoryFull: {"full-memory"},
	health.QueueLimit: {"full-memory"},
	health.Move:       {"move"},

	health.TierNoStore: {"no-bucket"},
	health.TierPaused:  slices.Concat(forkFaults, []string{"wrong-bucket", "staging"}),
	health.TierMissing: fileLossFaults,
	health.TierDamage:  fileLossFaults,
	health.TierLoss:    nil,

	health.GroupLoss: nil, health.GroupAtRisk: nil, health.GroupUnread: nil, health.RepeatedCommit: nil,
	health.Routes: nil, health.Certificate: nil, health.Tokens: nil, health.MixedVersions: nil,
	health.PipelineLoss: nil, health.PipelineRights: nil, health.PipelineMemory: {"crowded-pipelines"},
	health.Idempotency: {"evicted-sessions"},
}

// lasting are the problems that stay when their cause has gone, because they tell of what was lost or done.
var lasting = []health.Kind{health.Restored, health.Link, health.Move, health.Idempotency}

// warnings are the faults of which a server's warning needs one, by a word in its message.
var warnings = map[string][]string{"clock": clockFaults, "damage": damageFaults, "tier files": fileLossFaults}

var aboutTierFiles = regexp.MustCompile(
	`^(files are missing from the tier store|files in the tier store|a file differs|evicted messages cannot be read$|` +
		`this node could not read a file .* is damaged)`)

func (w *world) checkWarning(n *node, line string) {
	level, rest, _ := strings.Cut(line, ` msg="`)
	text, _, _ := strings.Cut(rest, `"`)
	if reason, pauses := strings.CutPrefix(text, "tiering is paused: "); pauses {
		w.tiers.checkPause(n, reason)
		return
	}
	if aboutTierFiles.MatchString(text) { // which may be damaged, but no log is
		if n.site.port == copyPort { // whose original deletes files that it still needs
			return
		}
		text = "tier files"
	}
	for word, faults := range warnings {
		if level != "level=INFO" && strings.Contains(text, word) && !w.had(faults...) {
			w.found("%s warns without a cause: %s", n.name, line)
		}
	}
}

// aboutLosses reports whether a problem says that a group may lose messages of a topic that deletes some. Its members
// dawdle for that, which can also hold up a hand-over.
func aboutLosses(p health.Problem) bool {
	kinds := []health.Kind{health.GroupLoss, health.GroupAtRisk, health.GroupUnread, health.HandOver}
	return slices.Contains(kinds, p.Kind) && strings.Contains(p.Subject, lossyGroup)
}

// watchProblems reads the nodes' lists throughout the run, and acts on them as an operator must.
func (s *site) watchProblems() {
	s.every(5*time.Second, "monitor-"+s.prefix, func(*client.Client) error {
		n := pick(s.members...)
		var list health.List
		if err := n.get("/admin/problems?local=1", &list); err != nil {
			return err
		}
		for _, p := range list.Problems {
			s.note("%s has the problem %s: %s", n.name, p.Kind, p.Reason)
			needed, particular := causes[p.Kind]
			particular = particular || (p.Kind == health.ConnLimit && !s.fleetLimits)
			expected := aboutLosses(p) || s.tiers.aboutSkips(p) || s.aboutFlows(p)
			expected = expected || (strings.Contains(p.Reason, "discarded for lack of space") && s.had("full-disk"))
			if !expected && (len(s.made) == 0 || (particular && !s.had(needed...))) {
				s.found("%s has a problem without a cause: %+v", n.name, p)
			}
			s.resumeIfDiverged(p)
		}
		return nil
	})
}

func (s *site) checkNoProblems() (err error) {
	var list health.List
	if err := call(s.admin(), "GET", "/admin/problems", "", &list); err != nil {
		return err
	}
	for _, p := range list.Problems {
		stays := slices.Contains(lasting, p.Kind) && s.had(causes[p.Kind]...)
		missesLeader := p.Kind == health.Elections || strings.Contains(p.Reason, "no recent contact") ||
			(p.Kind == health.NotReady && p.Reason == "no leader is known") // during its own pre-vote
		stays = stays || (missesLeader && s.had("other-timeouts")) // The nodes warn of those settings.
		stays = stays || s.aboutFlows(p) || s.tiers.aboutSkips(p)
		if !stays && !aboutLosses(p) && !(p.Kind == health.BackupUpkeep && s.had("harmed-store")) {
			err = errors.Join(err, fmt.Errorf("%+v", p))
		}
	}
	return err
}
