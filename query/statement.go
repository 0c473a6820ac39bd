package query

// The limits of requests that package sql applies to statements too.
const (
	NestingMax    = requestDepthMax
	ItemsMax      = requestItemsMax
	ListValuesMax = listValuesMax
	ColumnsMax    = projectedMax
	GroupsMax     = groupFieldsMax
	AggregatesMax = measuresMax
	JoinKeysMax   = keyFieldsMax
	NameBytesMax  = nameBytesMax
	PathNamesMax  = pathNamesMax
	WindowsPerMax = windowsPerMax
	WindowMsMax   = windowMsMax
)

// Check checks and completes a source that was not read from a request, as ParseQuery does. The error is a
// *RequestError.
func (s *Source) Check() error { return s.check("source", scanMax) }
