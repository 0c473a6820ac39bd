// Package cloudevent reads and writes CloudEvents 1.0.2 (github.com/cloudevents/spec) as messages of the log.
//
// Events are stored as in the Kafka binding's binary mode. The message's value is the event's data. The header
// content-type holds the attribute datacontenttype, and every other attribute is a header named ce_ plus its name, with
// its canonical string as the value:
//
//	content-type: application/json | ce_specversion: 1.0 | ce_id: 7 | ce_type: order | …       {"amount":3}
//
// So an event reads back the same however it was sent, a consumer that does not know CloudEvents sees just the data,
// and any message with such headers is an event. As in any binary mode, extension attributes lose their type: numbers
// and booleans come back as strings.
//
//	json.go     parsing structured and batched mode
//	binary.go   parsing HTTP headers
//	check.go    validating attributes
//	render.go   rendering any message as a JSON event
package cloudevent
