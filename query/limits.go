package query

// Fixed limits.
const (
	pathNamesMax   = 32   // names in a path
	dottedNamesMax = 6    // names in a path of which any may be joined by dots
	spellingsMax   = 4096 // paths that are looked for because a name may have dots, of one source

	requestDepthMax  = 64            // levels of nesting in a request
	requestItemsMax  = 20_000        // elements of arrays and maps in a request
	conditionsMax    = 1000          // conditions in a filter, at all depths
	listValuesMax    = 10_000        // values of all "in" lists of a filter
	groupFieldsMax   = 16            // fields of group_by
	measuresMax      = 64            // measures of an aggregate
	projectedMax     = 256           // fields of left_fields, and of right_fields
	aliasesMax       = 256           // other names of fields, of one source
	placesMax        = 10_000        // fields of a source, with those that they may have by other names
	nameBytesMax     = 256           // bytes of a field's or measure's name
	keyFieldsMax     = 16            // fields of a join's key
	offsetsMax       = 1024          // partitions in source.offsets: as many as a topic has
	scanMax          = 1 << 53       // messages that a query looks at: all there are
	rowBytesMax      = 16 << 20      // bytes of a row that a continuous query gives out
	rowsMax          = 100_000       // emit_rows
	windowsPerMax    = 1000          // hopping windows that cover one instant
	expiryMessages   = 256           // messages between two looks at whether time is up
	expiryBytes      = 1 << 20       // bytes of messages between the same
	firstLookedBytes = 64 << 20      // bytes that a filter looks through before the first of them
	windowMsMax      = 36525 * 864e5 // a hundred years: size_ms, gap_ms, allowed_lateness_ms

	sparseBytesKept = 8 << 10 // unused bytes that are not worth a copy of an operator's state

	// timeMsMax is the range of usable times around 1970, in milliseconds: that of ECMAScript's Date. Windows around
	// such times do not overflow.
	timeMsMax = 8_640_000_000_000_000
)

// Limits of the offsets of patterns.
const (
	requestOffsetsMax = 100_000 // in a request: two for each partition that a pattern may match
	offsetTextBytes   = 40      // of one in a request, without its name
)

// Limits of searches.
const (
	searchLimitDefault  = 50       // messages in an answer
	searchLimitMax      = 1000     // the same, at most
	searchValueBytesMax = 64 << 20 // of a value in an answer
)

// Limits of joins.
const (
	joinSizeMsDefault = 60_000 // window.size_ms
	joinRowsDefault   = 200    // emit.max_rows

	joinProgressMessages = 16   // messages whose times say how far a side is
	joinDueKept          = 1024 // messages that have left but are still in the queue

	pushedBytesMax       = 8 << 20 // bytes of rows that one message may give to a continuous join
	finalizedBytesEnough = 1 << 20 // bytes of rows after which that join leaves messages to be finalized later
)
