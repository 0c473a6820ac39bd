package schema

// Fixed limits.
const (
	textBytesMax = 256 << 10 // a schema's text, or descriptor set
	depthMax     = 1000      // levels of records, arrays and maps in a message, or in a schema

	// visitsPerByte and visitsMin bound the work for one message: values that take no bytes are free to claim.
	visitsPerByte = 16
	visitsMin     = 64 << 10

	// What a query looks at of a message may be this much text: small fields have long names.
	shownPerByte    = 8
	shownPerByteFew = 1024     // as long as that makes no more than
	shownFew        = 16 << 20 // bytes
	shownMin        = 1 << 20

	// treeValuesMax bounds the values of a message that a library has to make a tree of, which takes up to a hundred
	// bytes for each.
	treeValuesMax = 1 << 20

	// treeChoicesMax bounds what the library does for fields of oneofs: it looks at all others of the oneof, for each.
	treeChoicesMax = 128 * treeValuesMax

	// absentValuesMax bounds the same where values may be missing in a text, so that defaults take their place.
	absentValuesMax = 8 * treeValuesMax

	plansMax = 4 << 20 // places of a schema that a decoder looks at for the fields that are asked for

	// What takes time besides reading a message, in bytes that could have been read instead.
	workPerByte  = 1000 // of a schema that is compiled
	workPerValue = 50   // that a library makes

	// defaultsMax bounds the values that the defaults of an Avro schema stand for, and the bytes, all of them together.
	defaultsMax = 1 << 20

	// matchStepsMax bounds the names and types that are compared to resolve one message, and the matches that are kept.
	matchStepsMax = 1 << 21
	stepsPerMatch = 16

	// jsonStepsMax bounds the comparison of two JSON Schemas. A step may leave a fault's text behind.
	jsonStepsMax      = 1 << 18
	stepsPerPattern   = 500 // that is compiled
	patternBytesMax   = 500 // compiled it can take ten thousand times that
	patternsMax       = 16  // that are kept compiled
	urlBytesMax       = 500 // of an $id, which every $id inside it may lengthen
	numberBytesMax    = 400 // of a number in a JSON Schema, which is compared exactly
	exponentDigitsMax = 3

	decimalDigitsMax = 1 << 16 // the precision of an Avro decimal that the library accepts

	fileBytesMax   = 32 << 20 // of the records of an Avro file, unpacked
	fileRecordsMax = 1 << 20
	anyDepthMax    = 16 // levels of Any inside Any that are unpacked

	decimalScaleMax = 1000 // digits behind the point of an Avro decimal, beyond which it is bytes
	// of an Avro decimal without leading bytes that only say its sign: what is larger is no float64 with any such scale
	decimalBytesMax = 1024
	sortedDepthMax  = 64 // levels of maps whose keys are shown sorted; each may copy all that is inside
	// schemas of writers that a decoder remembers, as text; compiled they take up to fifty times that
	writersBytesMax    = 4 << 20
	confluentHeadBytes = 5 // a zero and the schema's id
	protoLineBytesMax  = 8 << 10
	messageIndexesMax  = 100 // levels of messages declared in messages
	errorBytesMax      = 400 // of what a compiler says about a schema
)

// shownMax is how much text the parts of message b that a query looks at may be.
func shownMax(b []byte) int {
	return shownMin + max(shownPerByte*len(b), min(shownPerByteFew*len(b), shownFew))
}
