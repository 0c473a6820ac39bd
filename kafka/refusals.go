package kafka

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/auth"
	"ayder/internal/recordbatch"
	"ayder/internal/warn"
)

// Whatever is not supported is refused twice: with an error that the client can show, and with a line in the log,
// because some clients show nothing and only try again.

var (
	errTransactions = refuse(unsupportedVersion, "Ayder does not support transactions: leave transactional.id unset")
	errOldFormat    = refuse(unsupportedVersion, "Ayder does not support the message formats before Kafka 0.11")
	errShareGroups  = refuse(unsupportedVersion, "Ayder does not support share groups: use a consumer group or a queue")
	errStreamsGroup = refuse(unsupportedVersion, "Ayder does not support streams groups: set group.protocol=classic")
	errOffsetsTopic = refuse(invalidTopic, "Ayder keeps no commits in %s: ask for them with OffsetFetch", offsetsTopic)
)

// offsetsTopic is where Kafka keeps the groups' commits. An empty topic of that name would tell the monitors that read
// it that there are no groups. So no Kafka client creates one, but one that exists is served like any other.
const offsetsTopic = "__consumer_offsets"

const refusalLogMessage = "Kafka client turned away"

// warn logs why the client is turned away or held back.
func (c *conn) warn(kind, reason string) { c.warnAs(c.scope, kind, reason) }

func (c *conn) warnAs(token *auth.Scope, kind, reason string) {
	s := c.loop.server
	s.refusals.LogToken(s.options.Logger, refusalLogMessage, c.net.RemoteAddr(), token.Name(), kind, reason)
}

func (c *call) warn(kind, reason string) {
	s := c.server
	s.refusals.LogToken(s.options.Logger, refusalLogMessage, c.host, c.Scope.Name(), kind, reason)
}

// warnIfDenied logs err if it refuses the token. The kind is the code, so a request's first line is its only one.
func warnIfDenied(warn func(kind, reason string), noun, name string, err error) {
	if code := codeOf(err); isDenial(code) {
		warn(errorName(code), fmt.Sprintf("%s %.249q: %s", noun, name, *messageOf(err)))
	}
}

func isDenial(code int16) bool {
	return code == topicAuthorizationFailed || code == groupAuthorizationFailed || code == clusterAuthorizationFailed
}

// noteDeniedProducer counts a refusal of metadata as one of a write, because the client will send no Produce. Only its
// token and its wish to create the topic tell a producer from a consumer.
func (c *call) noteDeniedProducer(topic string, creates bool, err error) {
	s := c.server
	produces := c.As(auth.Write).HasRole() && (creates || !c.As(auth.Read).HasRole())
	if produces && isDenial(codeOf(err)) && s.broker.Engine().Topic([]byte(topic)) != nil {
		_, at := s.broker.Options().Clock.Read()
		warn.Count(s.options.RefusedWrites, topic)
		s.options.RefusedWrites.Refuse(topic, true, err.Error(), at)
	}
}

// unsupported logs err, which is one of the few above, and returns it.
func (c *call) unsupported(err error) error {
	c.warn(err.Error(), err.Error())
	return err
}

// noteOutcome counts a write for its topic, and logs a refusal unless it is one that clients get over by themselves.
func (w *write) noteOutcome() {
	c := w.produce.conn
	s := c.loop.server
	warn.Count(s.options.RefusedWrites, w.topic)
	kind := kindOfRefusal(w.err)
	if kind == "" {
		return
	}
	if !engine.ValidName(w.topic) {
		c.warn(kind, "Produce: "+w.err.Error())
		return
	}
	c.warn(kind, "Produce to "+w.topic+": "+w.err.Error())
	exists := s.broker.Engine().Topic([]byte(w.topic)) != nil
	if exists || checkTopic(&w.request, w.topic) == nil { // a tenant adds no names of others to the list
		_, at := s.broker.Options().Clock.Read()
		s.options.RefusedWrites.Refuse(w.topic, exists, w.err.Error(), at)
	}
}

// kindOfRefusal is what the log's rate is limited by. It is empty unless the operator should know of err.
func kindOfRefusal(err error) string {
	switch {
	case err == nil, errors.Is(err, broker.ErrSequence), errors.Is(err, broker.ErrNoProducer),
		errors.Is(err, broker.ErrStaleEpoch):
		return ""
	case err == errTransactions || err == errOldFormat || err == errRocketAcks:
		return err.Error()
	case errors.Is(err, recordbatch.ErrInvalid), errors.Is(err, recordbatch.ErrCorrupt):
		return "batch"
	case turnsAway(err):
		return "produce"
	}
	if e, ok := errors.AsType[*problem.Error](err); ok && !problem.WriterExpects(e.Code) {
		return e.Code
	}
	return ""
}

// ApiVersions lists the heartbeats of share groups and streams groups only so that they can be refused. Otherwise a
// client would never send one, and the server could not say why that client gets nothing.

func shareHeartbeat(c *call, _ *kmsg.ShareGroupHeartbeatRequest, resp *kmsg.ShareGroupHeartbeatResponse) {
	resp.ErrorCode, resp.ErrorMessage = unsupportedVersion, messageOf(c.unsupported(errShareGroups))
}

func streamsHeartbeat(c *call, _ *kmsg.StreamsGroupHeartbeatRequest, resp *kmsg.StreamsGroupHeartbeatResponse) {
	resp.ErrorCode, resp.ErrorMessage = unsupportedVersion, messageOf(c.unsupported(errStreamsGroup))
}

// refuseUnlisted ends the connection of a request that ApiVersions does not list, as Kafka does. But a client that has
// not asked for that list would only connect again. So it first gets an error, if the request can be read and its
// response has a place for one.
func (c *conn) refuseUnlisted(h header, buf []byte, size int) (used int) {
	switch req := kmsg.RequestForKey(int16(h.key)); {
	case req == nil || h.version < 0 || h.version > req.MaxVersion():
	case size > unlistedBytesMax || !c.authenticated():
	case len(c.pending) > 0: // their answers come first
		c.leaveUnread()
		return 0
	case len(buf) < sizeBytes+size:
		return c.await(sizeBytes + size)
	default:
		if resp := refusalOf(req, buf[sizeBytes:sizeBytes+size]); resp != nil {
			c.write(c.net.Buffer(), h, resp)
		}
	}
	return c.disconnect("version %d of request %d (%s) is not supported", h.version, h.key, h.key.Name())
}

// refusalOf decodes request into req, and returns a response that refuses all of it, or nil if there can be none.
func refusalOf(req kmsg.Request, request []byte) kmsg.Response {
	if _, body, ok := splitRequest(request, req); !ok || req.ReadFrom(body) != nil {
		return nil
	}
	resp, sent := req.ResponseKind(), req.ResponseKind()
	refuseAll(reflect.ValueOf(resp).Elem(), reflect.ValueOf(req).Elem())
	if sent.ReadFrom(resp.AppendTo(nil)) != nil || firstError(sent) == 0 { // this version lacks the fields
		return nil
	}
	return resp
}

// refuseAll gives resp an entry for each topic and partition of req, and sets every error in it. kmsg names these
// fields alike in all requests.
func refuseAll(resp, req reflect.Value) {
	if req.Kind() == reflect.Int32 { // a partition that is only a number
		req = reflect.ValueOf(struct{ Partition int32 }{int32(req.Int())})
	}
	for field, to := range resp.Fields() {
		from := reflect.Value{}
		if req.Kind() == reflect.Struct {
			from = req.FieldByName(field.Name)
		}
		switch name := field.Name; {
		case name == "ErrorCode":
			to.SetInt(unsupportedVersion)
		case name == "RecordBatches": // librdkafka cannot read a null
			to.SetBytes([]byte{})
		case !from.IsValid():
		case (name == "Topic" || name == "TopicID" || name == "Partition") && from.Type() == to.Type():
			to.Set(from)
		case (name == "Topics" || name == "Partitions") && from.Kind() == reflect.Slice && isStructs(to):
			to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
			for i := range from.Len() {
				refuseAll(to.Index(i), from.Index(i))
			}
		}
	}
}
