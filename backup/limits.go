package backup

const (
	listBytesMax = 1 << 30 // of backup.json
	readBytes    = 2 << 20 // asked of a source at once
	listTries    = 1000    // lists asked for in one run because files were rewritten or dropped meanwhile
	rangesShown  = 8       // of what can be restored, in a message
	hashBytes    = 1 << 20 // read at once while a file is verified

	samplesMax         = 16      // of segments, by which a restore estimates how far compression shrinks them
	sampleBytes        = 4 << 20 // of each
	sampleErrorDivisor = 16      // 1/n of the segments may shrink far more than any sample
	sidecarDivisor     = 8       // a plain segment's sidecar seldom takes more than 1/n of it
	copiesToStart      = 4       // segments and checkpoints that a server needs besides its log: spares and the reserve
)
