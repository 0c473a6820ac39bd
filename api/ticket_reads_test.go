package api

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
)

func TestTheHolderOfATicketChoosesOnlyItsPosition(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(2)
	for _, value := range []string{"first", "second"} {
		f.putKeyed(0, "ann", value)
		f.putKeyed(0, "bob", "secret")
	}
	sign := func(url string) string { return f.ticket("reader", fmt.Sprintf(`{"url":%q}`, url)) }
	cursor := "&cursor=" + f.wantTopic("key=ann&limit=1", "first").Cursor
	var first struct{ History string }
	f.decode(&first, "GET", firstPartition, "")
	topic, partition := sign(wholeTopic+"key=ann"), sign(firstPartition+"key=ann&offset=0")
	const spelled = wholeTopic + "key=%61nn" // as 0.2.0 has signed it
	released := spelled + "&ticket=" + mustTokens(t, "reader").Find([]byte("reader")).Ticket("GET "+spelled, 0)

	for _, url := range []string{
		topic + cursor,
		released + cursor,
		strings.Replace(topic, "&ticket", cursor+"&ticket", 1),
		sign(wholeTopic+"key=ann&offset=latest") + cursor,
		sign(wholeTopic+"key=ann"+strings.Replace(cursor, "=", "=x", 1)) + cursor,
		partition + "&offset=1",
		partition + "&offset=1&from_ts_ms=1&history=" + first.History,
		sign(firstPartition+"any_key=ann&any_key=all") + "&offset=1",
	} {
		status, text, _ := f.raw("GET", url, "", "Authorization", "")
		if !bytes.Contains(text, []byte(`"second"`)) || !bytes.Contains(text, []byte(`"count":1,`)) {
			t.Errorf("%s: %d %s", url, status, text)
		}
	}
	if status, text, _ := f.raw("GET", sign("/cloudevents/t?partition=0")+"&offset=4", ""); status != 200 {
		t.Errorf("CloudEvents: %d %s", status, text)
	}

	for _, url := range []string{
		strings.Replace(topic, "key=ann", "key=bob", 1) + cursor,
		strings.Replace(topic, "key=ann", cursor[1:], 1),
		strings.Replace(topic, "/g?", "/h?", 1) + cursor,
		strings.Replace(partition, "/0?", "/1?", 1) + "&offset=1",
		topic + cursor + "&limit=1000",
		topic + cursor + cursor,
		topic + "&history=" + first.History,
		sign(wholeTopic+"any_key=ann") + "&any_key=bob",
		sign("/cloudevents/t") + "&partition=1&offset=0",
		sign("/feed/t?n=2&cursor0=_last") + "&cursor0=_first",
		sign("/broker/topics?limit=1") + "&offset=1",
		sign("/kv/a?after=k") + "&after=a",
	} {
		if status, text, _ := f.raw("GET", url, "", "Authorization", ""); status != 401 {
			t.Errorf("%s: %d %s", url, status, text)
		}
	}
	f.refused("GET", strings.Replace(partition, "offset=0", "offset=1", 1), "").
		want(t, "a changed offset", 401, "unauthorized", "append it")
}

// Nodes of earlier releases check the whole query, and know no mark.
func TestATicketForAPositionIsSignedAsBefore(t *testing.T) {
	const url = wholeTopic + "key=ann&offset=latest"
	got := newFixture(t, "auto").ticket("dev", `{"url":"`+url+`","ttl_ms":0}`)
	if got != url+"&ticket="+mustTokens(t, "dev").Find([]byte("dev")).Ticket("GET "+url, 0) {
		t.Error(got)
	}
}

// endingTicket lasts an hour.
func (f *fixture) endingTicket(url string) string {
	f.t.Helper()
	return f.ticket("dev", fmt.Sprintf(`{"url":%q,"ttl_ms":3600000,"end_streams":true}`, url))
}

func TestStreamsEndWithTheirTicket(t *testing.T) {
	eachWay(t, func(t *testing.T, backend string, loops int) {
		f := newFixture(t, backend, stopClock, func(o *settings) { o.Loops = loops })
		f.create(1)
		var streams []*live
		for range loops { // Some are on another loop than their partition.
			streams = append(streams, f.follow(f.endingTicket(firstPartition), wire.EventsType))
		}
		streams = append(streams, f.follow(f.endingTicket(wholeTopic), wire.LinesType))
		keyed := f.follow(f.endingTicket(wholeTopic+"key=ann"), wire.EventsType)
		watch := f.follow(f.endingTicket("/kv/n?watch=1"), wire.EventsType)
		outlasting := f.follow(f.ticket("dev", `{"url":"`+wholeTopic+`","ttl_ms":3600000}`), wire.EventsType)
		polled := f.endingTicket(wholeTopic + "key=late&wait_ms=30000")

		f.advance(59 * time.Minute)
		c, poll := f.dial()
		fmt.Fprint(c, get(polled))
		f.awaitWaiting(1)
		f.put(0, "a")
		for _, s := range streams {
			s.values("a")
		}
		f.awaitScans()
		f.advance(time.Minute)
		for _, s := range append(streams, watch) {
			s.ended("")
		}
		id := keyed.lastID()
		f.putKeyed(0, "late", "b")
		outlasting.values("a", "b")
		f.resumeTopic(id).values("b")
		if status, text := answer(t, poll, "GET"); status != 401 {
			t.Errorf("the long poll: %d %s", status, text)
		}
	})
}

// Each node ends the stream by its own clock.
func TestARelayedStreamEndsWithItsTicket(t *testing.T) {
	leader := newLeader(t, "auto", 1, stopClock)
	follower := newForwarder(t, "auto", leader.addr, stopClock)
	leader.create(1)
	for _, node := range []*clusterFixture{follower, leader} {
		var streams []*live
		for _, url := range []string{relayedRead, "/kv/n?watch=1&consistency=leader"} {
			streams = append(streams, follower.follow(follower.endingTicket(url), wire.EventsType))
		}
		node.clock().passed.Add(int64(3 * time.Hour))
		node.broker.AdvanceTimers(heartbeatEvery)
		for _, s := range streams {
			if text, err := io.ReadAll(s.r); err != nil {
				t.Errorf("%q: %v", text, err)
			}
		}
		node.clock().passed.Add(-int64(3 * time.Hour))
	}
}

func TestTheEndOfStreamsIsSigned(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(1)
	for _, url := range []string{
		strings.TrimSuffix(f.endingTicket(wholeTopic), endsMark),
		f.ticket("dev", `{"url":"`+wholeTopic+`"}`) + endsMark,
	} {
		f.refused("GET", url, "").want(t, url, 401, "unauthorized", "does not match")
	}
	for _, terms := range []string{`"ttl_ms":0`, `"method":"PUT"`} {
		f.refused("POST", "/broker/tickets", `{"url":"/kv/a/k","end_streams":true,`+terms+`}`).
			want(t, terms, 400, "bad_json", "end_streams")
	}
}
