package api

import "ayder/engine"

// Ids of server-sent events, and resuming by them.
//
//	id: 2         a message's id is its offset, and programs read it as a number
//	data: {…}
//
//	id:7-0-3      where to resume: a cursor, which also says which topic of that name it was
//
// A block without data is no event, but it sets the id that an EventSource returns with (HTML standard, section 9.2.6).

// appendResumeID leaves out the optional space, so that scripts which look for "id: " find only offsets.
func appendResumeID(b []byte, at cursor) []byte {
	return append(appendCursor(append(b, "id:"...), at.stream, at.offset), '\n', '\n')
}

// resumeAfter is the offset in p that follows the request's Last-Event-ID.
func resumeAfter(x *exchange, p *engine.Partition) (uint64, error) {
	id, s := x.req.LastEventID, p.Stream()
	if last, ok := parseUint(id, 1<<63-2); ok {
		return last + 1, nil
	}
	switch at, ok := parseCursor(id); {
	case !ok || at.stream.Partition != s.Partition:
		return 0, errBadParameter.with("Last-Event-ID %q is not an offset, nor an id from this partition's stream", id)
	case at.stream.Topic == s.Topic:
		return at.offset, nil
	case at.stream.Topic < s.Topic: // the topic was made anew, and the client has seen nothing of it
		return p.Floor(), nil
	case x.follower: // it is this node that still has the deleted one
		return 0, ErrNotLeader
	}
	return 0, &unseen{errBadParameter.with("Last-Event-ID %q is of a topic that was created after this one", id), engine.CatalogueShard}
}
