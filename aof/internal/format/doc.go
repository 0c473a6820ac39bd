// Package format is the files of a log: their names, the encodings of segment headers, sidecars and checkpoints, and
// the walk through the frames of a segment. It changes no file. The running log (aof) and the offline tools
// (aof/repair) both read through it. docs/FORMAT.md is the specification.
package format
