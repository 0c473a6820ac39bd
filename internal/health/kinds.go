package health

import "slices"

// Severity says how bad a kind of problem is.
type Severity string

// The severities.
const (
	Critical Severity = "critical" // data is at risk, or requests fail
	Warning  Severity = "warning"  // some work is not done, or will not be
	Notice   Severity = "notice"   // worth knowing, but it changes no exit status; see also MetricSeverity
)

// Kind is a class of problems. Its value is part of the API, and a label of the metric.
type Kind string

// The kinds.
const (
	NoLeader       Kind = "no_leader"
	Unreachable    Kind = "unreachable"
	LogStopped     Kind = "log_stopped"
	Damage         Kind = "damage"
	DiskFull       Kind = "disk_full"
	Stalled        Kind = "stalled"
	NotReady       Kind = "not_ready"
	ConnLimit      Kind = "connection_limit"
	Routes         Kind = "routes"
	Backup         Kind = "backup"
	BackupUpkeep   Kind = "backup_upkeep"
	Lagging        Kind = "lagging"
	DiskLow        Kind = "disk_low"
	MemoryFull     Kind = "memory_full"
	StreamMemory   Kind = "stream_memory"
	SeriesMemory   Kind = "series_memory"
	Idempotency    Kind = "idempotency"
	Overloaded     Kind = "overloaded"
	Elections      Kind = "elections"
	Slow           Kind = "slow"
	Certificate    Kind = "certificate"
	Tokens         Kind = "tokens"
	Reload         Kind = "reload"
	Clock          Kind = "clock"
	Runner         Kind = "runner"
	Pipeline       Kind = "pipeline"
	RepeatedCommit Kind = "repeated_commit"
	Link           Kind = "link"
	HandOver       Kind = "hand_over"
	GroupLoss      Kind = "group_loss"
	GroupFull      Kind = "group_full"
	QueueLimit     Kind = "queue_limit"
	GroupAtRisk    Kind = "group_at_risk"
	GroupUnread    Kind = "group_unread"
	WritesRefused  Kind = "writes_refused"
	SharedGroups   Kind = "shared_groups"
	ExampleToken   Kind = "example_token"
	Restored       Kind = "restored"
	Edge           Kind = "edge"
	Move           Kind = "move"
	MixedVersions  Kind = "mixed_versions"
	Unchecked      Kind = "unchecked"

	PipelineLoss        Kind = "pipeline_loss"
	PipelineInput       Kind = "pipeline_input"
	PipelineMemory      Kind = "pipeline_memory"
	PipelineRights      Kind = "pipeline_rights"
	PipelineDeadLetters Kind = "pipeline_dead_letters"

	TierNoStore Kind = "tier_no_store"
	TierFailing Kind = "tier_failing"
	TierPaused  Kind = "tier_paused"
	TierLate    Kind = "tier_late"
	TierAtRisk  Kind = "tier_at_risk"
	TierLoss    Kind = "tier_loss"
	TierMissing Kind = "tier_missing"
	TierUnknown Kind = "tier_unknown"

	TierDamage       Kind = "tier_damage"
	TierReadsFailing Kind = "tier_reads_failing"
	TierUnreachable  Kind = "tier_unreachable"
	TierExpiring     Kind = "tier_expiring"
	TierEvictionHeld Kind = "tier_eviction_held"
)

// Scope says whether a kind of problem counts for those who ask only about the nodes.
type Scope uint8

// The scopes.
const (
	// ScopeNodes is for what can keep a node from doing its part in the cluster, so that a rolling restart must wait.
	ScopeNodes Scope = iota
	// ScopeOther is for all else, which is no reason to keep a node running.
	ScopeOther
)

// KindInfo is a row of Kinds.
type KindInfo struct {
	Kind     Kind
	Severity Severity
	Scope    Scope
	// Surveyed says that a Survey finds it in the nodes' status. It then ignores what a node lists of this kind,
	// since that is the same with less knowledge.
	Surveyed bool
}

// Kinds has every kind, in the order in which problems are listed.
var Kinds = []KindInfo{
	{NoLeader, Critical, ScopeNodes, true},
	{Unreachable, Critical, ScopeNodes, true},
	{LogStopped, Critical, ScopeNodes, true},
	{Damage, Critical, ScopeNodes, true},
	{DiskFull, Critical, ScopeNodes, true},
	{Stalled, Critical, ScopeNodes, false},
	{NotReady, Critical, ScopeNodes, true},
	{ConnLimit, Critical, ScopeOther, false},
	{Routes, Critical, ScopeOther, false},
	{Backup, Critical, ScopeOther, false},
	{TierDamage, Critical, ScopeOther, false},
	{TierExpiring, Critical, ScopeOther, false},
	{TierReadsFailing, Critical, ScopeOther, false},
	{BackupUpkeep, Warning, ScopeOther, false},
	{Lagging, Warning, ScopeNodes, true},
	{DiskLow, Warning, ScopeNodes, true},
	{MemoryFull, Warning, ScopeOther, false},
	{StreamMemory, Warning, ScopeOther, false},
	{Idempotency, Warning, ScopeOther, false},
	{Overloaded, Warning, ScopeOther, false},
	{Elections, Warning, ScopeOther, false}, // a rolling restart causes them itself
	{Slow, Warning, ScopeOther, false},
	{Certificate, Warning, ScopeOther, false},
	{Tokens, Warning, ScopeOther, false},
	{Reload, Warning, ScopeOther, false},
	{Clock, Warning, ScopeNodes, true},
	{Runner, Warning, ScopeOther, false},
	{Pipeline, Warning, ScopeOther, false},
	{PipelineLoss, Warning, ScopeOther, false},
	{PipelineInput, Warning, ScopeOther, false},
	{PipelineMemory, Warning, ScopeOther, false},
	{PipelineRights, Warning, ScopeOther, false},
	{RepeatedCommit, Warning, ScopeOther, false},
	{TierNoStore, Warning, ScopeOther, false},
	{TierUnreachable, Warning, ScopeOther, false},
	{TierFailing, Warning, ScopeOther, false},
	{TierPaused, Warning, ScopeOther, false},
	{TierEvictionHeld, Warning, ScopeOther, false},
	{TierLate, Warning, ScopeOther, false},
	{TierAtRisk, Warning, ScopeOther, false},
	{TierLoss, Warning, ScopeOther, false},
	{TierMissing, Warning, ScopeOther, false},
	{TierUnknown, Warning, ScopeOther, false},
	{Link, Notice, ScopeOther, false},     // it goes on, and its warning may be about the past
	{HandOver, Notice, ScopeOther, false}, // a member may take as long as it likes for a record
	{GroupFull, Warning, ScopeOther, false},
	{GroupLoss, Warning, ScopeOther, false},
	{QueueLimit, Warning, ScopeOther, false},
	// The user has expected these messages, and they are kept.
	{PipelineDeadLetters, Notice, ScopeOther, false},
	{SeriesMemory, Notice, ScopeOther, false}, // plain polls bring the same messages
	// Anybody who reaches the port can cause this one.
	{WritesRefused, Notice, ScopeOther, false},
	{GroupAtRisk, Notice, ScopeOther, false},  // every new group that begins at the oldest message is, for a moment
	{GroupUnread, Notice, ScopeOther, false},  // a group may be meant to read only some partitions
	{SharedGroups, Notice, ScopeOther, false}, // the subjects may be services that trust each other
	{ExampleToken, Notice, ScopeOther, false}, // a firewall, or the way a port is published, may keep strangers out
	{Restored, Notice, ScopeOther, false},     // nothing can be done to end it
	{Edge, Notice, ScopeOther, false},         // edges are built for lines that are often down
	{Move, Notice, ScopeOther, false},         // a large one takes hours
	{MixedVersions, Notice, ScopeNodes, true},
	{Unchecked, Notice, ScopeOther, false},
}

// MetricSeverity is the kind's label in the metric, which leaves out Notice. HandOver was released as a warning, and
// keeps its series for the alerts that use it.
func (k KindInfo) MetricSeverity() Severity {
	if k.Kind == HandOver {
		return Warning
	}
	return k.Severity
}

// rank is the kind's place in Kinds. One that only a later version knows comes first.
func (k Kind) rank() int {
	return slices.IndexFunc(Kinds, func(row KindInfo) bool { return row.Kind == k })
}

func (k Kind) surveyed() bool { return k.rank() >= 0 && Kinds[k.rank()].Surveyed }

// concernsNodes is false for a kind that only a later version knows.
func (k Kind) concernsNodes() bool { return k.rank() >= 0 && Kinds[k.rank()].Scope == ScopeNodes }
