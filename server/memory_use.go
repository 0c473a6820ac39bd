package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ayder/internal/health"
)

// memoryKind is one kind of thing that holds a node's heap.
type memoryKind struct {
	label  string // in ayder_memory_held_bytes
	noun   string
	advice string // how to make it less

	// bytes estimates it from counts. Loops call it, so it must neither block nor walk any state.
	bytes func(*Server) int64
	local bool // it says nothing about another node
}

// memoryKinds are all but otherMemory. To add one, add a row here, and to the table in docs/reference/memory.md.
var memoryKinds = []memoryKind{
	{
		label: "keys", noun: "keys of the key-value store", advice: "delete keys, or let them expire",
		bytes: func(s *Server) int64 { return s.store.engine.KVBytes() },
	},
	{
		label: "idempotency_keys", noun: "idempotency keys",
		advice: "lower --idempotency-window or --idempotency-bytes",
		bytes:  func(s *Server) int64 { return s.store.engine.IdempotencyKeyBytes() },
	},
	{
		label: "sessions", noun: "clients' sessions", advice: "have programs keep a client instead of making new ones",
		bytes: func(s *Server) int64 { return s.store.engine.Sessions().Bytes },
	},
	{
		label: "topics", noun: "topics and partitions", advice: "delete topics, and give new ones fewer partitions",
		bytes: func(s *Server) int64 { return s.store.engine.TopicBytes() },
	},
	{
		label: "jobs", noun: "delayed, blocked and leased jobs", advice: "let workers finish jobs, or cancel some",
		bytes: func(s *Server) int64 { return s.store.engine.JobBytes() },
	},
	{
		label: "queue_groups", noun: "queue groups", advice: "delete queue groups",
		bytes: func(s *Server) int64 { return s.broker.QueueBytes() },
	},
	{
		label: "pipelines", noun: "pipelines", advice: "delete pipelines, or give them fewer groups and open windows",
		bytes: func(s *Server) int64 { return s.broker.PipelineBytes() },
	},
	{
		label: "runners", noun: "runners", advice: "delete links, push endpoints or schedules (ayder runner list)",
		bytes: func(s *Server) int64 { return s.broker.RunnerBytes() }, local: true,
	},
	{
		label: "groups", noun: "consumer groups", advice: "delete unused groups, or lower --group-retention",
		bytes: func(s *Server) int64 { return s.store.engine.GroupBytes() },
	},
	{
		label: "producers", noun: "Kafka producers", advice: "have programs keep a producer instead of making new ones",
		bytes: func(s *Server) int64 { return s.store.engine.ProducerBytes() },
	},
	{
		label: "streams", noun: "durable streams", advice: "delete durable streams, or let them expire",
		bytes: func(s *Server) int64 { return s.store.engine.StreamBytes() },
	},
	{
		label: "schemas", noun: "schemas", advice: "register no more schemas, which are kept for ever",
		bytes: func(s *Server) int64 { return s.store.engine.SchemaBytes() },
	},
	{
		label: "backup", noun: "the continuous backup's list of objects", advice: "keep fewer messages",
		bytes: func(s *Server) int64 { return s.store.archiveMemory() }, local: true,
	},
	{
		label: "tiering", noun: "the upload of tiered topics", advice: "tier fewer topics",
		bytes: func(s *Server) int64 { return s.store.tiers.MemoryBytes() }, local: true,
	},
	{
		label: "tier_cache", noun: "evicted messages that are being read", advice: "let replays finish",
		bytes: func(s *Server) int64 { return s.store.remote.MemoryBytes() }, local: true,
	},
	{
		label: "batches", noun: "decompressed batches", advice: "have producers send smaller batches",
		bytes: func(s *Server) int64 { return int64(s.store.log.Expanded().Bytes) }, local: true,
	},
	{
		label: "stripes", noun: "decompressed parts of old segments", advice: "let followers and backups catch up",
		bytes: func(s *Server) int64 { return s.store.log.StripeBytes() }, local: true,
	},
	{
		label: "connections", noun: "connections", advice: "close idle connections, or lower --conns",
		bytes: func(s *Server) int64 { return int64(s.listener.Conns()) * connBytes }, local: true,
	},
}

// otherMemory is what the process holds beyond the estimates.
var otherMemory = memoryKind{
	label: "other", noun: "other things (such as buffers, requests and the log's indexes)", local: true,
	advice: "see what the other things are (/debug/pprof/heap)",
}

const (
	connBytes = 1200 // between an idle connection and an event stream

	memoryKindsNamed = 3  // at most, in a message
	memoryShareLeast = 20 // a kind is named if it has one part in so many
)

type memoryPart struct {
	*memoryKind
	size int64
}

// memoryUse is what holds a node's heap, the largest kind first.
type memoryUse []memoryPart

// memoryUse does not block.
func (s *Server) memoryUse() (use memoryUse) {
	for i := range memoryKinds {
		use = append(use, memoryPart{&memoryKinds[i], memoryKinds[i].bytes(s)})
	}
	return use.completed(s.o.MemoryHeld(), s.o.MemoryFull())
}

func (use memoryUse) total() (size int64) {
	for _, part := range use {
		size += part.size
	}
	return size
}

// completed adds otherMemory to the estimates, and sorts them. A full heap is measured often, so estimates that exceed
// it are too high, and shrink to fit. At other times the measure may be older than what they count.
func (use memoryUse) completed(held int64, full bool) memoryUse {
	total := use.total()
	if full && 0 < held && held < total {
		for i := range use {
			use[i].size = int64(float64(use[i].size) * float64(held) / float64(total))
		}
	}
	use = append(use, memoryPart{&otherMemory, max(held-total, 0)})
	slices.SortStableFunc(use, func(a, b memoryPart) int { return cmp.Compare(b.size, a.size) })
	return use
}

func (use memoryUse) byLabel() map[string]int64 {
	sizes := map[string]int64{}
	for _, part := range use {
		sizes[part.label] = part.size
	}
	return sizes
}

// largest returns the kinds that are worth naming, of which there is at least one.
func (use memoryUse) largest() memoryUse {
	n := 1
	for n < min(memoryKindsNamed, len(use)) && use[n].size > use.total()/memoryShareLeast {
		n++
	}
	return use[:n]
}

func (use memoryUse) describe() string {
	var each []string
	for _, part := range use.largest() {
		each = append(each, fmt.Sprintf("%.1f MiB for %s", float64(part.size)/(1<<20), part.noun))
	}
	return "about " + strings.Join(each, ", ")
}

// advice is about the largest kind that has a name, because an operator can do little about the other things.
func (use memoryUse) advice() string {
	largest := use.largest()
	if len(largest) > 1 && largest[0].memoryKind == &otherMemory {
		largest = largest[1:]
	}
	return largest[0].advice + ", or give the server more memory (--memory-limit)"
}

func (use memoryUse) problem() health.Problem {
	return health.Problem{
		Kind: health.MemoryFull, Advice: use.advice(),
		Reason: "its memory is full, so new keys, topics and delayed jobs are refused; it holds " + use.describe(),
	}
}

// explainMemory is the message of a refusal. If the memory that is full is a follower's, it names only what every node
// keeps.
func (s *Server) explainMemory() string {
	use, whose := s.memoryUse(), "Memory"
	if s.store.cluster != nil && !s.o.MemoryFull() {
		use = slices.DeleteFunc(use, func(part memoryPart) bool { return part.local })
		whose = "A follower's memory"
	}
	return fmt.Sprintf("%s is full, with %s; %s", whose, use.describe(), use.advice())
}

// warnOfRunners is for a directory that was used with more memory. All its runners go on.
func (s *Server) warnOfRunners() {
	if have, fit := s.store.engine.Definitions().Runners(), s.broker.Options().RunnersFit; have > fit {
		s.o.Logger.Warn("there are more runners than the memory budget allows: they all run, but may fill the memory, "+
			"and new ones are refused; delete some, or raise --memory-limit", "runners", have, "allowed", fit)
	}
}
