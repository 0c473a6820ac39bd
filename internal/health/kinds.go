package health

import "slices"

// Severity says how bad a kind of problem is.
type Severity string

// The severities.
const (
	Critical Severity = "critical" // data is at risk, or requests fail
	Warning  Severity = "warning"  // some work is not done, or will not be
	Notice   Severity = "notice"   // worth knowing, but it changes no exit status and is not in the metric
)

// Kind is a class of problems. Its value is part of the API, and a label of the metric.
type Kind string

// The kinds.
const (
	NoLeader      Kind = "no_leader"
	Unreachable   Kind = "unreachable"
	LogStopped    Kind = "log_stopped"
	Damage        Kind = "damage"
	DiskFull      Kind = "disk_full"
	Stalled       Kind = "stalled"
	NotReady      Kind = "not_ready"
	Routes        Kind = "routes"
	Backup        Kind = "backup"
	BackupUpkeep  Kind = "backup_upkeep"
	Lagging       Kind = "lagging"
	DiskLow       Kind = "disk_low"
	MemoryFull    Kind = "memory_full"
	Certificate   Kind = "certificate"
	Tokens        Kind = "tokens"
	Clock         Kind = "clock"
	Runner        Kind = "runner"
	Pipeline      Kind = "pipeline"
	Edge          Kind = "edge"
	Move          Kind = "move"
	MixedVersions Kind = "mixed_versions"
	Unchecked     Kind = "unchecked"
)

// KindInfo is a row of Kinds.
type KindInfo struct {
	Kind     Kind
	Severity Severity
	// Surveyed says that a Survey finds it in the nodes' status, which every version has. It then ignores what a node
	// lists of this kind, since that is the same with less knowledge.
	Surveyed bool
}

// Kinds has every kind, in the order in which problems are listed.
var Kinds = []KindInfo{
	{NoLeader, Critical, true},
	{Unreachable, Critical, true},
	{LogStopped, Critical, true},
	{Damage, Critical, true},
	{DiskFull, Critical, true},
	{Stalled, Critical, false},
	{NotReady, Critical, true},
	{Routes, Critical, false},
	{Backup, Critical, false},
	{BackupUpkeep, Warning, false},
	{Lagging, Warning, true},
	{DiskLow, Warning, true},
	{MemoryFull, Warning, false},
	{Certificate, Warning, false},
	{Tokens, Warning, false},
	{Clock, Warning, true},
	{Runner, Warning, false},
	{Pipeline, Warning, false},
	{Edge, Notice, false}, // edges are built for lines that are often down
	{Move, Notice, false}, // a large one takes hours
	{MixedVersions, Notice, true},
	{Unchecked, Notice, false},
}

// rank is the kind's place in Kinds. One that only a later version knows comes first.
func (k Kind) rank() int {
	return slices.IndexFunc(Kinds, func(row KindInfo) bool { return row.Kind == k })
}

func (k Kind) surveyed() bool { return k.rank() >= 0 && Kinds[k.rank()].Surveyed }
