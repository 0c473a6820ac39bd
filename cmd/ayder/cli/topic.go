package cli

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

var topicCommands = []command{
	{name: "topic list", count: [2]int{0, 0}, help: "List the topics", build: topicList, notes: sizeNotes},
	{name: "topic create", args: "NAME", count: [2]int{1, 1}, help: "Create a topic", build: topicCreate},
	{
		name: "topic describe", args: "TOPIC", count: [2]int{1, 1}, build: topicDescribe, notes: sizeNotes,
		help: "Show a topic's settings and the offsets of its partitions",
	},
	{
		name: "topic delete", args: "TOPIC", count: [2]int{1, 1}, build: topicDelete,
		help: "Delete a topic with all its messages, or the topics of a pattern after a preview",
	},
	{
		name: "topic grow", args: "TOPIC PARTITIONS", count: [2]int{2, 2}, build: topicGrow,
		help: "Add partitions to a topic",
	},
	{
		name: "topic move", args: "TOPIC [NEW-NAME]", count: [2]int{1, 2}, build: topicMove,
		help: "Move a topic to another cluster, server or name, with its settings, groups and writers; " +
			"run it again if it is interrupted",
	},
	{
		name: "topic delete-before", args: "TOPIC PARTITION|all OFFSET", count: [2]int{3, 3}, build: topicDeleteBefore,
		help: "Delete a partition's messages below an offset", notes: sizeNotes,
	},
	{
		name: "topic retention", args: "TOPIC|'*'", count: [2]int{1, 1}, build: topicRetention,
		help: "Set a topic's retention by age and size; 0 clears a limit",
	},
	{name: "topic policies", count: [2]int{0, 0}, build: topicPolicies, help: "List the retention of patterns"},
	{
		name: "topic compact", args: "TOPIC", count: [2]int{1, 1}, build: topicCompact,
		help: "Keep only the newest message of each key in a topic",
	},
	{
		name: "topic tier", args: "[TOPIC|PATTERN]", count: [2]int{0, 1}, build: topicTier, notes: tierNotes,
		help: "Upload a topic to a bucket as Parquet files, limit what stays on disk, or show how that is going",
	},
}

// topic is the server's description of a topic.
type topic struct {
	Name       string `json:"topic"`
	Partitions uint32 `json:"partitions"`
	Mode       string `json:"mode"`
	TTLMs      uint64 `json:"ttl_ms"`
	MaxBytes   uint64 `json:"max_bytes"`
	Compact    bool   `json:"compact"`
	Retain     string `json:"retain"`
	Closed     string `json:"closed"`
	Tiered     *bool  `json:"tiered"`
	List       []struct {
		Partition uint32 `json:"partition"`
		Earliest  uint64 `json:"earliest_offset"`
		Next      uint64 `json:"next_offset"`
		Messages  uint64 `json:"messages"`
		Bytes     uint64 `json:"bytes"`
		Evicted   uint64 `json:"evicted_bytes"`
	} `json:"partition_list"`
}

var topicList = listing{
	view: view{"topics", "topic partitions mode ttl_ms max_bytes messages bytes"}, later: "evicted_bytes?",
	key: "topic", whole: true, table: true,
}.build

func retainFlag(f *pflag.FlagSet) *string {
	return f.String("retain", "", "`all|unfinished`; unfinished deletes what all queue groups have finished, "+
		"and all links that push the topic have copied")
}

func maxBytesFlag(f *pflag.FlagSet) *int64 {
	return sizeFlag(f, "max-bytes", "delete the oldest messages when a partition exceeds this size before compression")
}

func topicCreate(f *pflag.FlagSet) func(*session, []string) error {
	partitions := f.Uint32("partitions", 0, "number of partitions (default: the server's setting)")
	mode := f.String("mode", "", "sealed (on disk before it is acknowledged) or rocket (in memory only)")
	ttl := ageFlag(f, "ttl", "delete messages older than this")
	size := maxBytesFlag(f)
	retain := retainFlag(f)
	compact := f.Bool("compact", false, "keep only the newest message of each key")
	return func(s *session, args []string) error {
		command := map[string]any{"name": args[0]}
		if f.Changed("retain") {
			command["retain"] = *retain
		}
		if *compact {
			command["compact"] = true
		}
		if *partitions > 0 {
			command["partitions"] = *partitions
		}
		if *mode != "" {
			command["mode"] = *mode
		}
		if *ttl > 0 {
			command["ttl_ms"] = ttl.Milliseconds()
		}
		if *size > 0 {
			command["max_bytes"] = *size
		}
		return s.set("/broker/topics", command)
	}
}

func topicDescribe(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		var t topic
		if done, err := s.get("/broker/topics/"+segment(args[0]), nil, &t); done || err != nil {
			return err
		}
		if t.Retain != "" {
			t.Mode += ", retains " + t.Retain
		}
		if t.Compact {
			t.Mode += ", compacted"
		}
		limits := fmt.Sprintf("ttl_ms %d, max_bytes %d", t.TTLMs, t.MaxBytes)
		if s.OutTerminal {
			limits = fmt.Sprintf("ttl %s, max_bytes %s",
				readable("TTL_MS", fmt.Sprint(t.TTLMs)), readable("MAX_BYTES", fmt.Sprint(t.MaxBytes)))
		}
		fmt.Fprintf(s.Out, "%s: %s, %d partitions, %s\n", t.Name, t.Mode, t.Partitions, limits)
		if t.Closed != "" {
			fmt.Fprintf(s.Out, "It is closed, because it %s.\n", t.Closed)
		}
		if t.Tiered != nil {
			s.describeTier(&t)
		}
		var rows []string
		for _, p := range t.List {
			rows = append(rows, fmt.Sprintf("%d\t%d\t%d\t%d\t%d", p.Partition, p.Earliest, p.Next, p.Messages, p.Bytes))
		}
		return s.table("PARTITION\tEARLIEST\tNEXT\tMESSAGES\tBYTES", rows)
	}
}

func topicDelete(f *pflag.FlagSet) func(*session, []string) error {
	isPattern := f.Bool("pattern", false, "TOPIC is a pattern; without --confirm, only show what would be deleted")
	confirm := f.String("confirm", "", "delete the topics that the preview with this `code` has shown")
	return func(s *session, args []string) error {
		switch confirmed := f.Changed("confirm"); {
		case *isPattern && confirmed:
			return s.deleteByPattern(args[0], confirm)
		case *isPattern:
			return s.deleteByPattern(args[0], nil)
		case confirmed:
			return usagef("--confirm needs --pattern")
		}
		return s.printAnswer(call{method: http.MethodDelete, path: "/broker/topics/" + segment(args[0])})
	}
}

func topicGrow(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		n, err := numberArg("PARTITIONS", args[1], 32)
		if err != nil {
			return err
		}
		return s.set("/broker/topics/"+segment(args[0])+"/partitions", map[string]any{"partitions": n})
	}
}

func topicDeleteBefore(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, args []string) error {
		partition := int64(-1)
		if args[1] != "all" {
			n, err := numberArg("PARTITION", args[1], 32)
			if err != nil {
				return err
			}
			partition = int64(n)
		}
		offset, err := numberArg("OFFSET", args[2], 63)
		if err != nil {
			return err
		}
		return s.set("/broker/delete-before",
			map[string]any{"topic": args[0], "partition": partition, "before_offset": offset})
	}
}

func topicRetention(f *pflag.FlagSet) func(*session, []string) error {
	partition := f.Uint32("partition", 0, "only this partition")
	isPattern := f.Bool("pattern", false, "TOPIC is a pattern, for all present and future topics that match")
	retain := retainFlag(f)
	ttl := ageFlag(f, "ttl", "delete messages older than this")
	size := maxBytesFlag(f)
	return func(s *session, args []string) error {
		command := map[string]any{"topic": args[0]}
		if *isPattern {
			command = map[string]any{"pattern": args[0]}
		}
		if f.Changed("partition") {
			command["partition"] = *partition
		}
		if f.Changed("retain") {
			command["retain"] = *retain
		}
		if f.Changed("ttl") {
			command["ttl_ms"] = ttl.Milliseconds()
		}
		if f.Changed("max-bytes") {
			command["max_bytes"] = *size
		}
		err := s.set("/broker/retention", command)
		if err == nil && args[0] == "*" {
			s.sayCluster(nil, chooseCluster)
		}
		return err
	}
}

func topicCompact(f *pflag.FlagSet) func(*session, []string) error {
	off := f.Bool("off", false, "stop compacting; what was removed does not come back")
	ages := map[string]*time.Duration{
		"tombstone": ageFlag(f, "tombstone", "keep a tombstone readable for this long (at first a day)"),
		"min-lag":   ageFlag(f, "min-lag", "remove no message that is younger than this"),
		"max-lag":   ageFlag(f, "max-lag", "remove replaced messages after this long, however few they are"),
	}
	ratio := f.Float64("dirty-ratio", 0, "clean a partition once this share of it is new (at first 0.5)")
	retention := f.Bool("retention", false, "apply retention as well")
	return func(s *session, args []string) error {
		command := map[string]any{"compact": !*off}
		for name, age := range ages {
			if f.Changed(name) {
				command[strings.ReplaceAll(name, "-", "_")+"_ms"] = age.Milliseconds()
			}
		}
		if f.Changed("dirty-ratio") {
			command["dirty_ratio"] = *ratio
		}
		if f.Changed("retention") {
			command["retention"] = *retention
		}
		return s.set("/broker/topics/"+segment(args[0])+"/compaction", command)
	}
}
