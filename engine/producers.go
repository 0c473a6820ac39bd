package engine

import "ayder/internal/record"

const producersTag = 9

// producers is what a shard remembers of idempotent producers. Nothing writes their sections yet.
type producers struct{}

func (p *Partition) applyProducer(*record.Frame, *record.Section) error { return ErrDiverged }

func (s *Shard) rollbackProducers() { s.producers = producers{} }

func (s *Shard) dropDeletedProducers() {}

func captureProducers(*Engine, *Shard) capturedExtension { return nil }

func restoreProducers(*Engine, *decoder) error { return errCheckpoint }
