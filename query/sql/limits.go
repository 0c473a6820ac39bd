package sql

// TextBytesMax is the length of a statement.
const TextBytesMax = 256 << 10

// The other limits are those of the JSON form, which package query has.
const (
	heightMax        = 256     // operators above each other, as in a + b + c
	constantBytesMax = 4 << 20 // of all constants, each as often as it is used
	paramsMax        = 10_000
	lookupsMax       = 8
	rowCountMax      = 1 << 53 // LIMIT and OFFSET
	shownBytesMax    = 60      // of a part of the statement in an error
)
