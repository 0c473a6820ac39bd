package parquetfile

import (
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// The leaf columns, in the order of the file.
const (
	colPartition = iota
	colOffset
	colTimestamp
	colKey
	colValue
	colHeaderName
	colHeaderValue
	colStoredAt
	colIdem
	colDeliverAt
	colFlags
	colExact
	columnCount
)

// timeMaxMs is the end of the year 9999. SQL engines fail a whole query on a time that they cannot represent.
const timeMaxMs = 253402300799999

// kind is the type of a column's values.
type kind uint8

const (
	kindInt32 kind = iota
	kindInt64
	kindTime
	kindBinary
	kindText
)

// column describes a leaf of the schema.
type column struct {
	name     string
	kind     kind
	optional bool
	inHeader bool // it is a field of the elements of the list of headers
}

var columns = [columnCount]column{
	colPartition:   {name: "partition", kind: kindInt32},
	colOffset:      {name: "offset", kind: kindInt64},
	colTimestamp:   {name: "timestamp", kind: kindTime},
	colKey:         {name: "key", kind: kindBinary, optional: true},
	colValue:       {name: "value", kind: kindBinary, optional: true},
	colHeaderName:  {name: "name", kind: kindText, inHeader: true},
	colHeaderValue: {name: "value", kind: kindBinary, inHeader: true},
	colStoredAt:    {name: "stored_at", kind: kindTime},
	colIdem:        {name: "idempotency_key", kind: kindBinary, optional: true},
	colDeliverAt:   {name: "deliver_at", kind: kindTime, optional: true},
	colFlags:       {name: "flags", kind: kindInt32},
	colExact:       {name: "exact", kind: kindBinary, optional: true},
}

func (c *column) isNumber() bool { return c.kind < kindBinary }

// hasDefinitionLevels tells whether a row can lack a value: a null, or an empty list.
func (c *column) hasDefinitionLevels() bool { return c.optional || c.inHeader }

func (c *column) physicalType() format.Type {
	switch c.kind {
	case kindInt32:
		return format.Int32
	case kindInt64, kindTime:
		return format.Int64
	}
	return format.ByteArray
}

func (c *column) encoding() format.Encoding {
	if c.isNumber() {
		return format.DeltaBinaryPacked
	}
	return format.Plain
}

func (c *column) appendPath(path []string) []string {
	if c.inHeader {
		path = append(path, "headers", "list", "element")
	}
	return append(path, c.name)
}

func (c *column) element() format.SchemaElement {
	e := format.SchemaElement{
		Name: c.name, Type: thrift.New(c.physicalType()), RepetitionType: thrift.New(format.Required),
	}
	if c.optional {
		e.RepetitionType = thrift.New(format.Optional)
	}
	switch c.kind {
	case kindTime:
		e.ConvertedType = thrift.New(deprecated.TimestampMillis)
		e.LogicalType.Value = &format.TimestampType{
			IsAdjustedToUTC: true, Unit: format.TimeUnit{Value: &format.MilliSeconds{}},
		}
	case kindText:
		e.ConvertedType = thrift.New(deprecated.UTF8)
		e.LogicalType.Value = &format.StringType{}
	}
	return e
}

// schema returns the tree of the columns, depth first.
func schema() []format.SchemaElement {
	group := func(name string, r format.FieldRepetitionType, children int32) format.SchemaElement {
		return format.SchemaElement{Name: name, RepetitionType: thrift.New(r), NumChildren: thrift.New(children)}
	}
	const fields = columnCount - 1 // the headers have two leaves
	elements := []format.SchemaElement{{Name: "message", NumChildren: thrift.New[int32](fields)}}
	for i := range columns {
		if i == colHeaderName {
			list := group("headers", format.Required, 1)
			list.ConvertedType = thrift.New(deprecated.List)
			list.LogicalType.Value = &format.ListType{}
			elements = append(elements, list, group("list", format.Repeated, 1), group("element", format.Required, 2))
		}
		elements = append(elements, columns[i].element())
	}
	return elements
}
