package api

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"ayder/broker"
)

const (
	envelopesPath = "/broker/topics/t/produce-ndjson?envelope=1"
	routedPath    = envelopesPath + "&route=key"
	manyKeys      = "abcdefghijkl"
)

// keyedLines has a line for each letter of keys, with the value "KEY STEP".
func keyedLines(keys string, step int) (lines string) {
	for _, key := range keys {
		lines += fmt.Sprintf(`{"key":"%c","value":"%[1]c %d"}`+"\n", key, step)
	}
	return lines
}

// keysInOrder wants each key's partition to have its steps from 0 on, once each.
func (f *fixture) keysInOrder(keys string, partitions uint32, steps int) {
	f.t.Helper()
	for key := range strings.SplitSeq(keys, "") {
		var want []string
		for step := range steps {
			want = append(want, fmt.Sprint(key, " ", step))
		}
		got, _, _ := f.stored("t", int(broker.PartitionOfKey([]byte(key), partitions)))
		if got = slices.DeleteFunc(got, func(v string) bool { return v[:1] != key }); !slices.Equal(got, want) {
			f.t.Errorf("the partition of %s has %q, want %d steps", key, got, steps)
		}
	}
}

func TestKeysKeepTheirOrderInPipelinedBatches(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, "auto", func(o *settings) { o.Loops = loops })
		f.create(8)
		var requests []string
		for step := range 9 {
			more := []string{"", "&timeout_ms=0", fmt.Sprint("&idempotency_key=", step)}[step%3]
			pad := strings.Repeat(" ", step/8*inlineLinesBytes)
			requests = append(requests, post(routedPath+more, keyedLines(manyKeys+"z", 2*step)+pad),
				post(envelopesPath+strings.Replace(more, "key=", "key=z", 1), keyedLines("z", 2*step+1)+`{"value":0}`),
				post(routedPath, keyedLines(manyKeys, 2*step+1)))
		}
		c, r := f.dial()
		go io.WriteString(c, strings.Join(requests, ""))
		for range requests {
			if status, body := answer(t, r, "POST"); status != 200 || strings.Contains(body, "warning") {
				t.Fatal(status, body)
			}
		}
		f.keysInOrder(manyKeys+"z", 8, 18)
	}
}

func TestRoutedLinesAreWhereTheResponseSays(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 4 })
	for step, keys := range []string{manyKeys + "a", "zz"} { // the first creates the topic
		m := f.expect(200, "POST", routedPath+"&key=z&ts_ms=5&deliver_at_ms=9",
			keyedLines(keys, step)+fmt.Sprintf(`{"value":"z %d"}`, step), "X-Ayder-H-From", "shop")
		for i, key := range keys + "z" {
			at := strings.Replace(answeredAt(m, i), "/", "?limit=1&offset=", 1)
			_, got, _ := f.raw("GET", "/broker/consume/t/g/"+at, "")
			line := fmt.Sprintf(`"value":"%c %d","key":"%[1]c","ts_ms":5`, key, step)
			for _, want := range []string{line, `"From":"shop"`, `"deliver_at_ms":9`} {
				if !strings.Contains(string(got), want) {
					t.Errorf("line %d lacks %s: %s", i, want, got)
				}
			}
		}
	}
}

func TestProduceWarns(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(8)
	for _, tt := range []struct{ query, body, want string }{
		{"", keyedLines(manyKeys, 0), "route=key"},
		{"&key=z", keyedLines(manyKeys, 0), "route=key"},
		{"&partition=1", keyedLines(manyKeys, 0), "<nil>"},
		{"", `{"value":1,"deliver_at_ms":1798221600000}`, "<nil>"},
		{"", `{"value":1,"deliver_at_ms":1798221600}`, "not seconds"},
		{"&deliver_at_ms=1798221600", `{"value":1}`, "not seconds"},
	} {
		m := f.expect(200, "POST", envelopesPath+tt.query, tt.body)
		if !strings.Contains(fmt.Sprint(m["warning"]), tt.want) || m["partitions"] != nil {
			t.Errorf("%+v: %v", tt, m)
		}
	}
}

func TestBatchOfOneKeyKeepsWhatItMeant(t *testing.T) {
	f := newFixture(t, "auto")
	f.create(8)
	ofKey := broker.PartitionOfKey([]byte("z"), 8)
	f.expect(200, "POST", envelopesPath+"&expected_offset=0", keyedLines("zz", 0))
	f.expect(412, "POST", envelopesPath+"&expected_offset=0", keyedLines("z", 1))
	for key := range strings.SplitSeq("abcd", "") {
		if m := f.expect(200, "POST", envelopesPath+"&key=z", keyedLines(key, 0)); m["partition"] != float64(ofKey) {
			t.Errorf("the request's key does not decide: %v", m)
		}
		path := envelopesPath + "&idempotency_key=" + key
		asReleased := fmt.Sprint("&partition=", broker.PartitionOfKey([]byte(key), 8))
		f.expect(200, "POST", path+asReleased, keyedLines("z", 0))
		if m := f.expect(200, "POST", path, keyedLines("z", 0)); m["duplicate"] != true {
			t.Errorf("a retry after an upgrade: %v", m)
		}
	}
}

// The warning says to add route=key, so a retry may be the first to have it.
func TestRoutedRetryOfABatchThatStayedTogether(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 4 })
	f.create(8)
	for _, query := range []string{"&idempotency_key=a", "&idempotency_key=b&key=z"} {
		first := f.expect(200, "POST", envelopesPath+query, keyedLines(manyKeys, 0))
		again := f.expect(200, "POST", routedPath+query, keyedLines(manyKeys, 0))
		if again["duplicate"] != true || answeredAt(again, 5) != answeredAt(first, 5) {
			t.Errorf("first %v, then %v", first, again)
		}
	}
}

func TestRoutedLinesInACompactedTopic(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 4 })
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":8,"compact":true}`)
	lines := keyedLines(manyKeys, 0)
	for _, tt := range []struct{ path, body, want string }{
		{envelopesPath, lines, "add route=key"},
		{routedPath, lines + `{"value":1}`, "message 13 has no key"},
		{routedPath + "&partition=0", lines, "cannot go with"},
		{routedPath + "&expected_offset=0", lines, "cannot go with"},
		{routedPath + "&delay_ms=1&deliver_at_ms=1", lines, "not both"},
		{"/broker/topics/t/produce-ndjson?route=key", lines, "needs envelope=1"},
	} {
		if status, m := f.call("POST", tt.path, tt.body); !strings.Contains(fmt.Sprint(m["message"]), tt.want) {
			t.Errorf("%s: %d %v", tt.path, status, m)
		}
	}
	f.expect(200, "POST", routedPath, lines)
	f.keysInOrder(manyKeys, 8, 1)
	m := f.expect(200, "POST", routedPath, `{"key":"a","null":true}`+"\n"+lines)
	_, got, _ := f.raw("GET", "/broker/consume/t/g/"+strings.Replace(answeredAt(m, 0), "/", "?offset=", 1), "")
	if !strings.Contains(string(got), `"null":true`) {
		t.Errorf("no tombstone: %s", got)
	}
}

func TestRoutedLinesPartlyStored(t *testing.T) {
	f := newLeader(t, readsOn(t), 6, func(o *settings) { o.Loops = 3 })
	for commits := range 3 {
		path := fmt.Sprint(routedPath, "&timeout_ms=600000&idempotency_key=", commits)
		lines := keyedLines(manyKeys, commits)
		f.manual()
		answered := make(chan string)
		go func() { answered <- fmt.Sprint(f.call("POST", path, lines)) }()
		for range commits {
			f.await(1)
			f.commit(1)
		}
		f.await(1)
		f.depose("n2")
		if text := <-answered; !strings.Contains(text, "uncertain:true") {
			t.Errorf("after %d commits: %s", commits, text)
		}
		f.lead()
		f.rep.with(func() { f.rep.manual = false })
		if m := f.expect(200, "POST", path, lines); (m["duplicates"] != nil) != (commits > 0) {
			t.Errorf("after %d commits: %v", commits, m)
		}
		f.keysInOrder(manyKeys, 6, commits+1)
	}
}

func TestRoutedLinesRefuseTheKeyOfAnotherBatch(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Loops = 3 })
	f.create(8)
	path, lines := routedPath+"&idempotency_key=k", keyedLines(manyKeys, 0)
	f.expect(200, "POST", path, lines)
	f.expect(400, "POST", path, lines+keyedLines("a", 1))
	f.expect(200, "POST", path, lines)
	f.keysInOrder(manyKeys, 8, 1)
}
