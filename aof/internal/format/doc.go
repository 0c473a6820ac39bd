// Package format defines a log's files: their names, the encodings of segment headers, sidecars and checkpoints, and
// how to walk a segment's frames. It changes no file of a log. The running log (aof) and the offline tools (aof/repair)
// both read through it. docs/FORMAT.md is the specification.
package format
