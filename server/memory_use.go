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
	noun   string // of a stored kind, in a refusal
	advice string // how to make that less

	// bytes estimates it from counts. Loops call it, so it must neither block nor walk any state.
	bytes func(*Server) int64
	local bool // it says nothing about another node
}

// storedKinds are what clients have stored, which decides whether memory is full. Whatever a write adds after asking
// Broker.MayGrow must be counted by one of them, or it could grow until the server is killed. Each kind, here and
// below, has a row in docs/reference/memory.md.
var storedKinds = []memoryKind{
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
		bytes: func(s *Server) int64 { return s.store.engine.JobBytes() + s.store.engine.TrailBytes() },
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
		label: "writers", noun: "writers' positions", advice: "delete the positions of writers that are gone",
		bytes: func(s *Server) int64 { return s.store.engine.WriterBytes() },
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
}

// logIndexKind has no limit of its own. It is what refuses messages; see memoryLimit.countLogIndex.
var logIndexKind = memoryKind{
	label: "log_index", noun: "the log's index of each partition in each segment",
	advice: "delete old messages or topics, and write to fewer partitions",
	bytes:  func(s *Server) int64 { return s.store.log.IndexBytes() },
}

// workingKinds are what the server holds for its own work. Each has its own bound, and no refusal would shrink it.
var workingKinds = []memoryKind{
	{label: "backup", bytes: func(s *Server) int64 { return s.store.archiveMemory() }},
	{label: "tiering", bytes: func(s *Server) int64 { return s.store.tiers.MemoryBytes() }},
	{label: "tier_cache", bytes: func(s *Server) int64 { return s.store.remote.MemoryBytes() }},
	{label: "batches", bytes: func(s *Server) int64 { return int64(s.store.log.Expanded().Bytes) }},
	{label: "records", bytes: func(s *Server) int64 { return s.broker.Cache().Stats().Bytes }},
	{label: "queries", bytes: func(s *Server) int64 { return s.broker.QueryBytes() }},
	{label: "stripes", bytes: func(s *Server) int64 { return s.store.log.StripeBytes() }},
	{label: "connections", bytes: func(s *Server) int64 { return int64(s.listener.Conns()) * connBytes }},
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

// memoryUse is what clients have stored, the largest kind first.
type memoryUse []memoryPart

// storedBytes neither blocks nor allocates.
func (s *Server) storedBytes() (size int64) {
	for i := range storedKinds {
		size += storedKinds[i].bytes(s)
	}
	return size
}

func (s *Server) storedUse() (use memoryUse) {
	for i := range storedKinds {
		use = append(use, memoryPart{&storedKinds[i], storedKinds[i].bytes(s)})
	}
	if s.store.memory.crowded.Load() {
		use = append(use, memoryPart{&logIndexKind, logIndexKind.bytes(s)})
	}
	return use.sorted()
}

// heldByLabel has all kinds, and the rest of the heap as "other". That may have been measured before they grew.
func (s *Server) heldByLabel() map[string]int64 {
	sizes, other := map[string]int64{}, s.o.MemoryHeld()
	for _, kind := range slices.Concat(storedKinds, workingKinds, []memoryKind{logIndexKind}) {
		sizes[kind.label] = kind.bytes(s)
		other -= sizes[kind.label]
	}
	sizes["other"] = max(other, 0)
	return sizes
}

func (use memoryUse) total() (size int64) {
	for _, part := range use {
		size += part.size
	}
	return size
}

func (use memoryUse) sorted() memoryUse {
	slices.SortStableFunc(use, func(a, b memoryPart) int { return cmp.Compare(b.size, a.size) })
	return use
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

func (use memoryUse) advice() string {
	return use[0].advice + ", or give the server more memory (--memory-limit)"
}

func (use memoryUse) problem() health.Problem {
	refused := "new keys, topics and delayed jobs"
	if slices.ContainsFunc(use, func(part memoryPart) bool { return part.memoryKind == &logIndexKind }) {
		refused = "new messages, keys and topics"
	}
	return health.Problem{
		Kind: health.MemoryFull, Advice: use.advice(),
		Reason: "its memory is full, so " + refused + " are refused; it holds " + use.describe(),
	}
}

// explainMemory is the message of a refusal. If the memory that is full is a follower's, it names only what every node
// keeps.
func (s *Server) explainMemory() string {
	use, whose := s.storedUse(), "Memory"
	if s.store.cluster != nil && !s.store.memory.full() {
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
