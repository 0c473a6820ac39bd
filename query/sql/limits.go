package sql

// TextBytesMax is the length of a statement.
const TextBytesMax = 256 << 10

// StreamsMax is how many topics and patterns a statement reads, besides those of its lookups.
const StreamsMax = 8

// Package query has the limits that the JSON form shares.
const (
	tokensMax        = 60_000
	heightMax        = 256     // operators above each other, as in a + b + c
	constantBytesMax = 4 << 20 // of all constants, each as often as it is used
	regexpBytesMax   = 4 << 10 // of all regular expressions, counted likewise: compiling them is slow
	regexpBytesMin   = 64      // that one counts as, since a{990} is short but compiles to much
	slowRangeBytes   = 256     // that each of its query.SlowRanges counts as
	searchedBytesMax = 256     // of the arguments of a search that is folded
	paramsMax        = 10_000
	lookupsMax       = 8
	unnestsMax       = 8       // of one block
	oversMax         = 8       // that differ
	blocksMax        = 32      // without those that OVER adds
	rowCountMax      = 1 << 53 // LIMIT and OFFSET
	shownBytesMax    = 60      // of a part of the statement in an error
)
