// Package schema decodes messages that have a schema, Avro and Protobuf, for package query.
//
// Libraries parse and validate the schemas: github.com/twmb/avro, and google.golang.org/protobuf with
// github.com/bufbuild/protocompile. Our own code walks the messages along the schema's type tree, because the libraries
// build a value for every field while a query needs only a few. The walk allocates nothing, validates the whole
// message, and never reserves memory based on a length that the message claims.
//
//	binary, written with the schema that it is read with  ──────────────────────────► walk ──► values
//	JSON text; another writer's schema; unusual binary ─rewritten─► usual binary ──┘
//
// So there is one walk per format. Texts in Avro's and Protobuf's JSON go through the libraries.
//
// For the registry it also resolves references, prints .proto files, recognizes a schema in any spelling, and compares
// versions, those of JSON Schemas too.
package schema
