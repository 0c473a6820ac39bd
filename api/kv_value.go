package api

import (
	"bytes"
	"errors"
	"strconv"
	"time"

	"ayder/api/page"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/recordcache"
)

// kvValue reads one key's value from the log, and renders it.
type kvValue struct {
	values  *recordcache.Values
	key     broker.Key
	entry   engine.KVEntry
	history broker.History
	raw     bool
	found   bool
	out     []byte
}

func newKVValue(l *loop) *kvValue {
	v := new(kvValue)
	v.values = l.server.broker.Cache().Values(v.render)
	return v
}

func (v *kvValue) begin(key broker.Key, e engine.KVEntry, history broker.History, raw bool) {
	v.key = key
	v.entry = e
	v.history = history
	v.raw = raw
	v.found = false
}

// beginOffLoop is begin for a read that outlives its handler.
func (v *kvValue) beginOffLoop(key broker.Key, e engine.KVEntry, history broker.History, raw bool) {
	key.Full = bytes.Clone(key.Full)
	v.begin(key, e, history, raw)
}

// readOnLoop returns broker.ErrCold if the value is on the disk, or on its way to another segment.
func (v *kvValue) readOnLoop(l *loop) error {
	err := v.find(l.broker.Reader(), false)
	if err != nil && !errors.Is(err, broker.ErrCold) {
		return problem.Damaged.With("%v", err)
	}
	return err
}

// find reads the value. With block it waits, in case that is just being moved to another segment.
func (v *kvValue) find(r broker.Reader, block bool) error {
	for try := range kvFindTries {
		if err := v.values.Read(r, engine.KVStream(v.key.Bucket), v.entry.Offset, block); v.found || err != nil {
			return err
		} else if !block {
			return broker.ErrCold
		}
		time.Sleep(time.Duration(try) * time.Millisecond)
	}
	return nil
}

// whyMissing explains why a read off the loop has not found the value. It returns nil if the key has changed meanwhile.
func (v *kvValue) whyMissing(x detachedRequest, l *loop, err error) error {
	switch again, state := l.broker.Shard().KV().Get(v.key.Full, v.key.Bucket, 0); {
	case state == engine.KVAbsent || again.Offset != v.entry.Offset:
		return nil
	case err != nil:
		return problem.Damaged.With("%v", err)
	case x.Follower: // it restarted, and has yet to hear of the changes that made this value useless
		return problem.Starting
	}
	return problem.Damaged.With("the key's value is missing from the log")
}

func (v *kvValue) render(value []byte) {
	v.found = len(value) == int(v.entry.Size)
	switch {
	case !v.found:
	case v.raw:
		v.out = append(v.out, value...)
	default:
		v.out = append(page.Grow(v.out, page.Estimate(len(value))), `{"value":"`...)
		v.out = page.AppendBase64(v.out, value)
		v.out = append(v.out, `","cas":`...)
		v.out = v.history.AppendMember(strconv.AppendUint(v.out, v.entry.CAS, 10))
	}
}

func (v *kvValue) finish(follower bool) []byte {
	if v.raw {
		return v.out
	}
	return append(page.AppendFollower(v.out, follower), '}')
}

func (v *kvValue) reply(body []byte) reply {
	if !v.raw {
		return reply{status: 200, body: body}
	}
	header := versionHeader(v.entry.CAS, v.history)
	return reply{status: 200, contentType: "application/octet-stream", header: header, body: body}
}
