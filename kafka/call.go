package kafka

import (
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/slow"
)

// call is a request that is served on a goroutine.
type call struct {
	*broker.Call
	server   *Server
	timings  slow.Request
	client   string // the id that the client gives itself
	address  string // the client's host:port
	host     string
	listener listener
	code     int16  // the first error in its response
	release  func() // gives back the request's share of the budget for uploads
	term     uint64 // the coordinator's, as of checkCoordinator

	uncertain bool // it may or may not have changed something, and a refusal would say that it has not
}

// laneKey names a kind of request. Metadata for all topics is a kind of its own, so no producer queues behind it.
type laneKey struct {
	key kmsg.Key
	all bool
}

// newLanes has lanes for the requests that may be served twice, since they only read. Metadata may create a topic.
func newLanes(b *broker.Broker) map[laneKey]*broker.Lane {
	lanes := map[laneKey]*broker.Lane{{kmsg.Metadata, true}: b.NewLane()}
	for _, key := range []kmsg.Key{
		kmsg.Fetch, kmsg.Metadata, kmsg.OffsetFetch, kmsg.DescribeGroups, kmsg.ListGroups, kmsg.DescribeConfigs,
		kmsg.DescribeLogDirs, kmsg.DescribeProducers, kmsg.ConsumerGroupDescribe,
	} {
		lanes[laneKey{key: key}] = b.NewLane()
	}
	return lanes
}

// beginCall serves req on a goroutine, and calls release when it is done with it.
func (c *conn) beginCall(h header, req kmsg.Request, client string, size int, release func()) {
	l, a := c.loop, findAPI(h)
	k := &call{
		server: l.server, timings: h.timings(), client: client, listener: c.listener, release: release,
	}
	k.address = c.net.RemoteAddr()
	k.host, _, _ = net.SplitHostPort(k.address)
	c.begin()
	c.net.Watch(!waitsForGroup(h.key))
	k.Call, c.cancel = l.broker.NewCall(broker.NewRequest(c.scope, a.role, a.access))
	k.BodyBytes = size
	cancel := c.cancel
	go func() {
		defer cancel()
		answer, memory, leave, err := k.answer(a, h, req)
		l.net.Post(func() {
			release()
			if len(answer) > 0 {
				c.count(h, k.code)
			}
			c.send(answer, memory, k.endTiming(c, h.key, len(answer)))
			if err != nil && !c.net.Closed() {
				c.disconnect("%s was not answered: %v", h.key.Name(), err)
			} else if leave && len(answer) == 0 && !k.uncertain {
				c.leaveUnanswered()
			} else if leave {
				c.disconnectSoon()
			}
			c.finish()
		})
	}()
}

// endTiming runs on the loop when the call is over. Its result is that of recordTimings.
func (c *call) endTiming(on *conn, key kmsg.Key, answerBytes int) *slow.Request {
	if waitsForGroup(key) {
		on.net.RestartClock()
		return nil
	}
	if c.CommitNs > 0 {
		c.timings.Appended, c.timings.Committed = c.timings.Started, c.timings.Started+c.CommitNs
	}
	return on.recordTimings(key, &c.timings, c, answerBytes)
}

// answer serves req, and encodes the response within the memory for answers.
func (c *call) answer(a *api, h header, req kmsg.Request) (_ []byte, _ *budget.Claim, leave bool, err error) {
	m, isMetadata := req.(*kmsg.MetadataRequest)
	lane := c.server.lanes[laneKey{h.key, isMetadata && allTopics(m)}]
	serve := func() (resp kmsg.Response) {
		resp, leave = c.serve(a, req)
		return resp
	}
	if lane == nil { // it is served once, and a member does not hold memory while it waits for its group
		resp := serve()
		lane, serve = new(broker.Lane), func() kmsg.Response { return resp }
	}
	answer, memory, err := broker.Render(c.Call, lane, func() (answer []byte, size int) {
		if resp := serve(); resp != nil {
			answer, c.code = appendAnswer(nil, h.correlation, resp), firstError(resp)
		}
		return answer, cap(answer)
	})
	if isDenial(c.code) { // unless its handler has logged more
		c.warn(errorName(c.code), h.key.Name()+": "+errorName(c.code))
	}
	return answer, memory, leave, err
}

// permitted reports whether the token has the request's role at all. Each response has its own place for a refusal.
func (c *call) permitted() bool { return c.HasRole() }

// topic finds a topic that the token may use in the request's role.
func (c *call) topic(name string) (*engine.Topic, error) {
	if err := checkTopic(&c.Request, name); err != nil {
		warnIfDenied(c.warn, "topic", name, err)
		return nil, err
	}
	return c.Topic(name)
}

// partitions returns a function that finds the partitions of a topic, or says why none can be had. failed comes first.
func (c *call) partitions(name string, failed error) func(int32) (*engine.Partition, error) {
	var t *engine.Topic
	if failed == nil {
		t, failed = c.topic(name)
	}
	return func(index int32) (*engine.Partition, error) {
		if failed != nil {
			return nil, failed
		}
		return broker.PartitionOf(t, uint32(index))
	}
}

// distinct drops the items whose key has come before, so that a short request cannot ask for a huge answer.
func distinct[T any, K comparable](items []T, key func(T) K) (kept []T) {
	seen := map[K]bool{}
	for _, item := range items {
		if k := key(item); !seen[k] {
			seen[k], kept = true, append(kept, item)
		}
	}
	return kept
}

func itself(s string) string { return s }

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
