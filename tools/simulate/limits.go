package main

import (
	"fmt"
	"path/filepath"
)

// variableLimits are constants of the product that a seed may make tiny. test/simulation/tiny_test.go sets them.
var variableLimits = []struct{ file, name, kind string }{
	{"aof/limits.go", "summarySegments", "int"},
	{"aof/limits.go", "summaryRunsMin", "int"},
	{"aof/limits.go", "sidecarsMax", "int"},
	{"backup/archive/archive.go", "inlineBytes", "int64"},
	{"backup/archive/archive.go", "stepsMin", "int64"},
	{"broker/kv.go", "kvExpireTurn", "int"},
	{"broker/limits.go", "BatchBytes", "int"},
	{"broker/eval/limits.go", "pipePieceBytesMax", "int"},
	{"broker/eval/limits.go", "pipeRowsBytes", "int"},
	{"engine/limits.go", "deferredBlockSize", "uint64"},
	{"engine/limits.go", "queueTrailStepsMax", "int"},
	{"engine/limits.go", "queueWaitingKept", "int"},
	{"raftlog/limits.go", "cacheEntries", "int"},
	{"tier/listing.go", "listEvery", "time.Duration"},
	{"tier/listing.go", "listLostEvery", "time.Duration"},
	{"tier/faults.go", "scrubStep", "time.Duration"},
	{"tier/faults.go", "scrubSteps", "uint64"},
	{"tier/faults.go", "scrubSample", "uint64"},
}

// varyLimits makes variables of them, which begin with the constants' values.
func (o overlay) varyLimits(root string) error {
	for _, l := range variableLimits {
		if err := o.apply(root, edit{l.file, "\n\t" + l.name + " ", "\n\tusual" + l.name + " "}); err != nil {
			return fmt.Errorf("a limit in tools/simulate/limits.go has moved: %w", err)
		}
		o[filepath.Join(root, l.file)] += fmt.Sprintf("\nvar %s %s = usual%[1]s\n", l.name, l.kind)
	}
	return nil
}
