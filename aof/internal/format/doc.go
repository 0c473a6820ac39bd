// Package format defines a log's files: their names, the encodings of segment headers, sidecars and checkpoints, and
// how to walk a segment's frames. It never modifies a file. The running log (aof) and the offline tools (aof/repair)
// both read through it. docs/FORMAT.md is the specification.
package format
