package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/health"
)

const tierNotes = `Without a name, it lists the tiered topics and patterns. With only a name, it turns tiering on,
and changes nothing if it is on already. A pattern has a star, as in 'orders.*', and covers future
topics too. The server needs --tier-to.

With --local or --local-bytes, older messages are evicted: they leave the disk, and are read from
the bucket, which then has their only copy. Backups do not hold them, and from the first eviction
on, the topic's tiering cannot be turned off. A setting that you leave out keeps its value.

--resume takes the whole store over, and stops the server that had it. After a restore, or on a
copy of a data directory, use it only when the original is to stop for good.

--give-up is for a file that was the only copy of its messages, and is missing or damaged for good.
What cannot be read of it becomes a gap, which readers pass. The file is replaced by one with the
rest. Putting the old file back does not undo that.
`

var tierViews = []view{
	{"tiers", "topic state deleted upload_ms local_ms? local_bytes? files bytes evicted_bytes? lag_messages lag_ms " +
		"skipped_messages location reason"},
	{"patterns", "pattern upload_ms local_ms? local_bytes?"},
}

func tierPath(name string) string { return "/broker/topics/" + segment(name) + "/tier" }

func topicTier(f *pflag.FlagSet) func(*session, []string) error {
	upload := ageFlag(f, "upload", "upload a message at the latest after this long (at first an hour)")
	local := ageFlag(f, "local", "evict uploaded messages from the disk after this long; 0 lifts the limit")
	localBytes := sizeFlag(f, "local-bytes",
		"evict the oldest when the whole topic has more than this on disk, before compression; 0 lifts the limit")
	off := f.Bool("off", false, "stop uploading; the files stay until their messages are deleted")
	status := f.Bool("status", false, "show the state, the lag and where the files are")
	resume := f.Bool("resume", false, "take the store over, after a restore or a change of the store")
	prune := f.Bool("prune", false, "delete the files that --status calls unknown")
	giveUp := f.String("give-up", "", "give up the messages of a lost `file`, as --status names it, for good")
	listAll := listing{view: tierViews[0], whole: true}.build(f)
	return func(s *session, args []string) error {
		var given []string
		settings := map[string]int64{}
		set := func(flag, field string, value int64) {
			if f.Changed(flag) {
				settings[field], given = value, []string{"--" + flag} // settings go together, so they count as one
			}
		}
		set("upload", "upload_ms", upload.Milliseconds())
		set("local", "local_ms", local.Milliseconds())
		set("local-bytes", "local_bytes", *localBytes)
		for _, name := range []string{"off", "status", "resume", "prune", "give-up", "all-clusters"} {
			if flag := f.Lookup(name); flag.Changed && flag.Value.String() != "false" {
				given = append(given, "--"+name)
			}
		}
		everywhere, _ := f.GetBool("all-clusters")
		switch {
		case len(given) > 1:
			return usagef("%s and %s are mutually exclusive", given[0], given[1])
		case everywhere && len(args) > 0:
			return usagef("--all-clusters lists all topics, so it takes no name")
		case everywhere:
			return listAll(s, nil)
		case len(args) == 0 && (len(given) == 0 || *status):
			return s.listTiers(nil)
		case len(args) == 0:
			return usagef("%s needs a topic or a pattern", given[0])
		case *status && strings.Contains(args[0], "*"):
			return s.listTiers(url.Values{"pattern": args})
		case *status:
			return s.showTier(args[0])
		case *off:
			return s.printAnswer(call{method: http.MethodDelete, path: tierPath(args[0]), repeat: true})
		case *resume:
			return s.repairTier(args[0], "/resume")
		case *prune:
			return s.repairTier(args[0], "/prune")
		case f.Changed("give-up"):
			return s.post(tierPath(args[0])+"/give-up", map[string]string{"file": *giveUp})
		case len(given) == 0 && f.Changed("off"):
			// --off=false is how a script says "on".
		case len(given) == 0 && (f.Changed("status") || f.Changed("resume") || f.Changed("prune")):
			return usagef("nothing to do; to turn tiering on, give only the name")
		}
		q := call{method: http.MethodPut, path: tierPath(args[0]), repeat: true}
		if len(settings) > 0 {
			q.body, _ = json.Marshal(settings) // Numbers cannot fail.
		}
		return s.printAnswer(q)
	}
}

func (s *session) repairTier(name, step string) error {
	err := s.post(tierPath(name)+step, struct{}{})
	if err == nil && name == "*" {
		s.sayCluster(nil, chooseCluster)
	}
	return err
}

func (s *session) listTiers(query url.Values) error {
	body, _, err := s.client.do(s.ctx, getCall("/broker/tiers", query))
	if err != nil {
		return err
	}
	if err = s.showAnswer(body, tierViews...); err == nil && query == nil {
		s.sayCluster(nil, "--all-clusters lists the topics of all")
	}
	return err
}

// tierStatus is the server's account of a topic's tiering.
type tierStatus struct {
	Topic, State, Reason, Pattern, Location string

	UploadMs     int64  `json:"upload_ms"`
	Files        uint64 `json:"files"`
	Bytes        uint64 `json:"bytes"`
	LagMessages  uint64 `json:"lag_messages"`
	LagMs        int64  `json:"lag_ms"`
	Skipped      uint64 `json:"skipped_messages"`
	LastUploadMs int64  `json:"last_upload_ms"`

	LocalMs      int64  `json:"local_ms"`
	LocalLimit   uint64 `json:"local_bytes"`
	LocalSize    uint64 `json:"local_size_bytes"`
	EvictedBytes uint64 `json:"evicted_bytes"`
	Evicted      bool   `json:"evicted"`
	EvictionHeld string `json:"eviction_held"`
	Expiring     string `json:"expiring"`

	Partitions []struct {
		Local     uint64 `json:"local_offset"`
		Partition uint32 `json:"partition"`
		Uploaded  uint64 `json:"uploaded_offset"`
		Next      uint64 `json:"next_offset"`
	} `json:"partitions"`

	MissingFiles uint64 `json:"missing_files"`
	LostFiles    uint64 `json:"lost_files"`
	UnknownFiles uint64 `json:"unknown_files"`
	Unknown      []string
	Missing      []struct {
		Name     string
		Problem  string
		OnlyCopy bool `json:"only_copy"`
		Offsets  []struct {
			Partition uint32
			First     uint64 `json:"first_offset"`
			Next      uint64 `json:"next_offset"`
		}
	}
}

func (t *tierStatus) state() string {
	if t.Reason == "" {
		return t.State
	}
	return t.State + " (" + printable(t.Reason) + ")"
}

func (t *tierStatus) localLimits() string {
	var limits []string
	if t.LocalMs > 0 {
		limits = append(limits, readableMs(t.LocalMs))
	}
	if t.LocalLimit > 0 {
		limits = append(limits, readableSize(float64(t.LocalLimit)))
	}
	if limits == nil {
		return "no limit"
	}
	return "limited to " + strings.Join(limits, " and ")
}

func (s *session) showTier(name string) error {
	var t tierStatus
	if done, err := s.get(tierPath(name), nil, &t); done || err != nil {
		return err
	}
	fact := func(shown bool, label, format string, args ...any) {
		if shown {
			fmt.Fprintf(s.Out, "%-12s %s\n", label+":", fmt.Sprintf(format, args...))
		}
	}
	on := t.State != "off" && t.State != "unsupported"
	fact(true, "State", "%s", t.state())
	fact(t.Pattern != "", "Pattern", "%s", t.Pattern)
	fact(on, "Uploads", "within %s", readableMs(t.UploadMs))
	fact(t.Location != "", "Location", "%s", printable(t.Location))
	fact(on || t.Files > 0, "Files", "%d, with %s", t.Files, readableSize(float64(t.Bytes)))
	fact(t.LastUploadMs > 0, "Last upload", "%s", time.UnixMilli(t.LastUploadMs).UTC().Format(time.RFC3339))
	fact(on && t.LagMessages == 0, "Waiting", "nothing")
	fact(on && t.LagMessages > 0, "Waiting", "%d, the oldest for %s", t.LagMessages, readableMs(t.LagMs))
	fact(on, "Local", "%s, %s", readableSize(float64(t.LocalSize)), t.localLimits())
	fact(t.Evicted, "Evicted", "%s, only in the store", readableSize(float64(t.EvictedBytes)))
	fact(t.EvictionHeld != "", "Eviction", "held up: %s", printable(t.EvictionHeld))
	fact(t.Expiring != "", "Expiring", "%s", printable(t.Expiring))
	fact(t.Skipped > 0, "Skipped", "%d, deleted before their upload", t.Skipped)
	fact(t.MissingFiles > 0, "Missing", "%d, with %d that the log cannot replace", t.MissingFiles, t.LostFiles)
	for _, f := range t.Missing {
		if f.OnlyCopy {
			f.Problem += ", the only copy"
		}
		fmt.Fprintf(s.Out, "  %s (%s)\n", printable(f.Name), printable(f.Problem))
		for _, r := range f.Offsets {
			fmt.Fprintf(s.Out, "    partition %d, offsets %d to %d\n", r.Partition, r.First, r.Next-1)
		}
	}
	fact(t.LostFiles > 0, "Remedy", "put the only copies back, or use --give-up FILE for one that is gone for good")
	fact(t.UnknownFiles > 0, "Unknown", "%d, which --prune deletes", t.UnknownFiles)
	for _, name := range t.Unknown {
		fmt.Fprintf(s.Out, "  %s\n", printable(name))
	}
	if len(t.Partitions) == 0 || (!on && t.Files == 0) {
		return nil
	}
	var rows []string
	for _, p := range t.Partitions {
		rows = append(rows, fmt.Sprintf("%d\t%d\t%d\t%d", p.Partition, p.Local, p.Uploaded, p.Next))
	}
	return s.table("PARTITION\tLOCAL\tUPLOADED\tNEXT", rows)
}

// describeTier adds to a topic's description. Only the leader knows more than that there is tiering, and the
// description must not fail or wait long for want of one.
func (s *session) describeTier(described *topic) {
	var all, evicted uint64
	for _, p := range described.List {
		all, evicted = all+p.Bytes, evicted+p.Evicted
	}
	if evicted > 0 {
		fmt.Fprintf(s.Out, "Size: %s, with %s local and %s only in the tier store\n",
			readableSize(float64(all)), readableSize(float64(all-min(all, evicted))), readableSize(float64(evicted)))
	}
	var t tierStatus
	ctx, cancel := context.WithTimeout(s.ctx, health.NodeTimeout)
	defer cancel()
	if err := s.client.fetch(ctx, getCall(tierPath(described.Name), nil), &t); err != nil {
		fmt.Fprintf(s.Out, "Tiering: its state is unknown: %v\n", err)
		return
	}
	fmt.Fprintf(s.Out, "Tiering: %s, files %d, waiting messages %d\n", t.state(), t.Files, t.LagMessages)
}
