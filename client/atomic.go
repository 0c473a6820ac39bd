package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// Op is an operation of [Client.Atomic], in JSON. The functions below make the usual ones, and the server's guide has
// all fields.
type Op []byte

// Outcome is what [Client.Atomic] has done.
type Outcome struct {
	BatchID   uint64   `json:"batch_id"` // of the commit; 0 if there was nothing to write
	Duplicate bool     // an earlier attempt has done it, and there are no Results
	Results   []Result // one for each operation
}

// Result is where a message is stored, or a key's new CAS.
type Result struct {
	Position
	CAS     uint64
	Deleted bool
}

// Atomic performs up to 1,000 operations in one commit, or none. If one is refused, [Error.Index] says which. All
// attempts have the same idempotency key, which the client makes unless an option is [IdempotencyKey].
func (c *Client) Atomic(ctx context.Context, ops []Op, options ...ProduceOption) (o Outcome, err error) {
	body := []byte(`{"ops":[`)
	for i, op := range ops {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, op...)
	}
	body = append(body, "]}"...)
	q := Request{Method: http.MethodPost, Path: "/broker/atomic", Query: queryOf(options), Body: body, AutoKey: true}
	if len(ops) > 0 && c.routes.Load() != nil {
		q.name = ops[0].name()
	}
	if err = c.DoJSON(ctx, q, &o); err == nil {
		c.noteAcks(ops, o.Duplicate)
	}
	reportDuplicate(options, o.Duplicate && q.Query.Has(keyParameter))
	return o, err
}

// name returns the operation's topic or namespace.
func (op Op) name() string {
	var kinds map[string]struct{ Topic, Namespace string }
	_ = json.Unmarshal(op, &kinds) // The server says what is wrong with it.
	for _, fields := range kinds {
		return fields.Topic + fields.Namespace
	}
	return ""
}

// ProduceOp stores a message. It takes the option [ToPartition].
func ProduceOp(topic string, m Message, options ...ProduceOption) Op {
	var envelope map[string]json.RawMessage
	_ = json.Unmarshal(m.appendLine(nil), &envelope) // which is valid
	fields := object{"topic": topic}
	for name, value := range envelope {
		fields[name] = value
	}
	for _, o := range options {
		if o.name != "" {
			fields[o.name] = number(o.value)
		}
	}
	return newOp("produce", fields)
}

// PutOp sets a key.
func PutOp(namespace, key string, value []byte, options ...KeyOption) Op {
	fields := keyFields(namespace, key, options...)
	fields["value_b64"] = append([]byte{}, value...) // nil would be null
	return newOp("put", fields)
}

// DeleteOp removes a key.
func DeleteOp(namespace, key string, options ...KeyOption) Op {
	return newOp("delete", keyFields(namespace, key, options...))
}

// CheckOp requires that a key has a CAS, or for 0 that it does not exist.
func CheckOp(namespace, key string, cas uint64) Op {
	return newOp("check", keyFields(namespace, key, IfCAS(cas)))
}

// CommitOp moves a group's offset past a record. It fails with [ErrDiverged] if a restore has taken the record back, or
// its topic was made anew.
func CommitOp(group string, r Record) Op {
	fields := object{"topic": r.Topic, "group": group, "partition": r.Partition, "offset": r.Offset + 1}
	if r.History != "" {
		fields["history"] = r.History
	}
	return newOp("commit", fields)
}

// AckOp finishes a job, and fails with [ErrStaleReceipt] if that is no longer this worker's. So the other operations
// take effect once for each job.
func AckOp(j Job) Op {
	return newOp("ack", object{"topic": j.Topic, "group": j.Group, "receipt": j.Receipt})
}

func keyFields(namespace, key string, options ...KeyOption) object {
	fields := object{"namespace": namespace, "key_b64": []byte(key)}
	for _, o := range options {
		if o.value != "" {
			fields[o.name] = number(o.value)
		}
	}
	return fields
}

// number leaves any other text to the server to refuse.
func number(text string) any {
	if _, err := json.Marshal(json.Number(text)); err != nil {
		return text
	}
	return json.Number(text)
}

func newOp(kind string, fields object) Op {
	op, _ := json.Marshal(object{kind: fields}) // These types cannot fail.
	return op
}
