package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/api/wire"
	"ayder/broker"
)

func TestFieldsOfABody(t *testing.T) {
	const body = ` {"id":"a\u00e9","n":1.50,"on":false,"none":null,"list":[{"id":7},"x"],` +
		`"a":{"x":1},"a.b":{"c":2},"\u0065":3}`
	for _, c := range [][3]string{
		{"json:id", body, "aé"},
		{"json:n", body, "1.50"},
		{"json:on", body, "false"},
		{"json:list.0.id", body, "7"},
		{"json:list.1", body, "x"},
		{"json:a.b.c", body, "2"},
		{"json:e", body, "3"},
		{"json:0", `["first"]`, "first"},
		{"json:none", body, ""},
		{"json:list", body, ""},
		{"json:list.2", body, ""},
		{"json:id.x", body, ""},
		{"json:ID", body, ""},
		{"json:id", body[:len(body)-1], ""},
		{"json:id", "", ""},
		{"json:id", "{}", ""},
		{"form:data[id]", "a=1&data%5Bid%5D=x+%2By&data[id]=2", "x +y"},
		{"form:id", "id=100%", "100%"},
		{"form:id", "idle=1&id", ""},
	} {
		var f requestField
		if ok := f.parse(c[0], inJSON, inForm); !ok || string(f.findInBody([]byte(c[1]))) != c[2] {
			t.Errorf("%s in %s: %q, want %q", c[0], c[1], f.findInBody([]byte(c[1])), c[2])
		}
	}
}

// keyedValues lists the messages of t as key=value, and checks that each is in the partition of its key.
func (f *fixture) keyedValues(partitions int) (all []string) {
	f.t.Helper()
	for n := range partitions {
		var page struct{ Messages []struct{ Key, Value string } }
		f.decode(&page, "GET", fmt.Sprintf("/broker/consume/t/g/%d?offset=0&limit=1000&max_bytes=16MiB", n), "")
		for _, m := range page.Messages {
			all = append(all, m.Key+"="+m.Value)
			if m.Key != "" && broker.PartitionOfKey([]byte(m.Key), uint32(partitions)) != uint32(n) {
				f.t.Errorf("the key %s is in partition %d", m.Key, n)
			}
		}
	}
	slices.Sort(all)
	return all
}

func TestARepeatedDeliveryIsStoredOnce(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		large := `{"pad":"` + strings.Repeat("x", inlineLinesBytes) + `","id":"large","user":{"id":"u4"}}`
		long := strings.Repeat("i", wire.IdemBytesMax)
		var want []string
		for _, c := range []struct{ query, body, id, key string }{
			{"produce?idempotency_key_from=header:Idempotency-Key&key_from=header:x-user", "text", "1", "u1"},
			{"produce?idempotency_key_from=header:Idempotency-Key", "long", long + "a", ""},
			{"produce?idempotency_key_from=header:Idempotency-Key", "longer", long + "b", ""},
			{"produce?idempotency_key_from=json:id&key_from=json:user.id", `{"id":2,"user":{"id":"u2"}}`, "", "u2"},
			{"produce?idempotency_key_from=form:id&key_from=form:user", "id=3&user=u%33", "", "u3"},
			{"produce?idempotency_key_from=json:id&key_from=json:user.id", large, "", "u4"},
			{"produce-ndjson?idempotency_key_from=header:Idempotency-Key&key_from=header:x-user", "5", "5", "u1"},
			{"produce-ndjson?idempotency_key_from=header:Idempotency-Key&key_from=json:u", `{"u":"u6"}`, "6", "u6"},
		} {
			for _, repeat := range []bool{false, true} {
				m := f.expect(200, "POST", "/broker/topics/t/"+c.query, c.body, "Idempotency-Key", c.id, "X-User", "u1")
				if m["duplicate"] != repeat || m["warning"] != nil {
					t.Errorf("%s: %v", c.query, m)
				}
			}
			want = append(want, c.key+"="+c.body)
		}
		f.expect(200, "POST", "/broker/topics/t/produce?key=u1", "unasked", "Idempotency-Key", "1")
		want = append(want, "u1=unasked")
		slices.Sort(want)
		if !slices.Equal(f.keyedValues(4), want) {
			t.Errorf("%.60q", f.keyedValues(4))
		}
	})
}

func TestOnlyTheNewLinesOfABatchAreStored(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		const path = "/broker/topics/t/produce-ndjson?idempotency_key_from=json:id&key_from=json:user"
		line := func(i int) string { return fmt.Sprintf(`{"id":%d,"user":"u%d"}`, i, i%5) }
		lines := func(between string, ids ...int) string {
			var all []string
			for _, i := range ids {
				all = append(all, line(i))
			}
			return strings.Join(all, between)
		}
		for _, c := range []struct {
			query, body string
			duplicates  any
		}{
			{"", lines("\n", 0, 1, 2, 3), nil},
			{"", lines("\r\n\n", 4, 2, 5, 4), 2.0},
			{"&format=json", "[" + lines(",", 6, 0) + "]", 1.0},
			{"&format=raw&timeout_ms=1m", lines("\n", 1, 2, 3, 7), 3.0},
			{"&format=csv", "id,user\n8,u3\n7,u2\n", 1.0},
			{"&envelope=1", `{"value":` + lines("}\n"+`{"value":`, 9, 8) + "}", 1.0},
			{"", strings.Repeat(line(10)+"\n", inlineLinesMax+1), float64(inlineLinesMax)},
		} {
			m := f.expect(200, "POST", path+c.query, c.body)
			if m["duplicates"] != c.duplicates || m["warning"] != nil {
				t.Errorf("%s %.80q: %.200s", c.query, c.body, fmt.Sprint(m))
			}
		}
		var want []string
		for i := range 11 {
			want = append(want, fmt.Sprintf("u%d=%s", i%5, line(i)))
		}
		slices.Sort(want)
		if !slices.Equal(f.keyedValues(4), want) {
			t.Error(f.keyedValues(4))
		}
		f.expect(200, "POST", "/broker/topics/t/partitions", `{"partitions":7}`)
		if m := f.expect(200, "POST", path, lines("\n", 0, 1, 2, 3, 4)); m["duplicate"] != true {
			t.Errorf("after the topic has grown: %v", m)
		}
		m := f.expect(200, "POST", strings.Replace(path, "-ndjson", "", 1), line(3))
		if m["duplicate"] != true {
			t.Errorf("a line that comes alone: %v", m)
		}
	})
}

func TestLinesWithKeysOfTheirOwnKeepTheirOrderInOnePartition(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		const path = "/broker/topics/t/produce-ndjson?idempotency_key_from=json:0&partition="
		f.expect(200, "POST", path+"2", "[1]\n[2]")
		f.expect(200, "POST", path+"2", "[2]\n[3]\n[4]")
		f.expect(404, "POST", path+"4", "[5]")
		if got := f.values("t", 2); !slices.Equal(got, []string{"[1]", "[2]", "[3]", "[4]"}) {
			t.Error(got)
		}
	})
}

func TestAMessageWithoutItsFieldIsStoredWithAWarning(t *testing.T) {
	f, log := newLoggingFixture(t)
	f.create(4)
	tooLong := `{"id":1,"user":"` + strings.Repeat("u", wire.KeyBytesMax+1) + `"}`
	const both = "?idempotency_key_from=json:id&key_from=json:user"
	for _, c := range [][3]string{
		{"produce?idempotency_key_from=header:x-id", "a", "idempotency_key_from=header:x-id finds nothing in 1 of 1"},
		{"produce" + both, tooLong, "key_from=json:user finds no key of 1 to 65536 bytes in 1 of 1"},
		{"produce" + both + "&key=default", "b", "stored too. Also, key_from=json:user"},
		{"produce-ndjson" + both + "&format=raw", "c\nc\n" + `{"id":2,"user":"u"}`, "finds nothing in 2 of 3 messages"},
		{"produce?keep_headers=x-a,x-*", "d", "keep_headers has no wildcard"},
	} {
		m := f.expect(200, "POST", "/broker/topics/t/"+c[0], c[1])
		if !strings.Contains(fmt.Sprint(m["warning"]), c[2]) {
			t.Errorf("%s: %v", c[0], m)
		}
	}
	want := []string{"=a", "=c", "=c", "=d", "=" + tooLong, "default=b", `u={"id":2,"user":"u"}`}
	if got := f.keyedValues(4); !slices.Equal(got, want) {
		t.Errorf("%.40q", got)
	}
	log.await(t, "/broker/topics/t/produce: idempotency_key_from=header:x-id finds nothing")
}

// A repeat waits until its node is sure that it leads, and by then the request's bytes are gone.
func TestALineWhoseFirstAttemptIsForgottenMeanwhileKeepsItsDefaults(t *testing.T) {
	f := newLeader(t, "auto", 1, stopClock)
	const path = "/broker/topics/t/produce-ndjson?idempotency_key_from=json:0&key=default"
	f.must("POST", path, "[1]")
	f.cluster.set(func(c *fakeCluster) { c.leased, c.hold = false, true })
	c, r := f.dial()
	fmt.Fprint(c, post(path, "[1]"))
	waitFor(t, "a barrier", func() bool { return f.cluster.barriers() == 1 })
	f.clock().passed.Add(int64(48 * time.Hour))
	f.cluster.set(func(c *fakeCluster) { c.leased, c.hold = true, false })
	f.expect(200, "GET", "/health", "", "Padding", strings.Repeat("x", 1000))
	f.cluster.pass(nil)
	expect(t, r, `200 "first_offset":1`)
	if got := f.keyedValues(1); !slices.Equal(got, []string{"default=[1]", "default=[1]"}) {
		t.Errorf("%q", got)
	}
}

// Such a key is stored twice. A link could not copy a message beyond MessageBytesMax, and the log takes no more than it
// has reserved.
func TestAKeyFromTheBodyCountsTowardsTheLimits(t *testing.T) {
	body := `["` + strings.Repeat("k", wire.KeyBytesMax) + `"]`
	for _, limit := range []func(*settings){
		func(o *settings) { o.HTTP.BodyMax = int64(len(body)) },
		func(o *settings) { o.FrameBytesMax = 5 * len(body) / 2 },
	} {
		f := newFixture(t, "auto", limit)
		f.create(1)
		for _, call := range []string{"produce", "produce-ndjson"} {
			f.must("POST", "/broker/topics/t/"+call+"?key_from=json:1", body)
			if status, m := f.call("POST", "/broker/topics/t/"+call+"?key_from=json:0", body); status != 413 {
				t.Errorf("%s: %d %v", call, status, m)
			}
		}
	}
}

func TestKeysFromFieldsInTopicsWithRules(t *testing.T) {
	f := newFixture(t, "auto")
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":4,"compact":true}`)
	f.expect(201, "POST", "/broker/topics", `{"name":"r","mode":"rocket"}`)
	for _, call := range []string{"produce", "produce-ndjson"} {
		f.must("POST", "/broker/topics/t/"+call+"?key_from=json:0", "[1]")
		f.refuses(400, "key_required", "POST", "/broker/topics/t/"+call+"?key_from=json:0", "[]")
		f.must("POST", "/broker/topics/t/"+call+"?key_from=json:0&key=default", "[]")
		f.must("POST", "/broker/topics/r/"+call+"?key_from=json:0", "[1]")
		f.refuses(400, "needs_sealed", "POST", "/broker/topics/r/"+call+"?idempotency_key_from=json:0", "[1]")
	}
}

func TestRawLinesMayHaveAnyBytes(t *testing.T) {
	for _, likeC := range []bool{false, true} {
		f := newFixture(t, "auto", func(o *settings) { o.LikeC, o.Loops = likeC, 4 })
		f.create(1)
		var want []string
		for _, lines := range [][]string{
			{"ren\xe9", "", "a\x00b", "\r", "c\rd\r", " ", `"quoted"`, "\xef\xbb\xbfmark"},
			{"\xff\xfea\x00b\x00"},
			{"PK\x03\x04"},
			{"\x1f\x8b\x08"},
			{strings.Repeat("\xff", 100<<10), "x"},
			{""},
		} {
			for _, end := range []string{"", "\n"} {
				m := f.expect(200, "POST", "/broker/topics/t/produce-ndjson?format=raw", strings.Join(lines, "\n")+end,
					"Content-Type", "text/plain; charset=iso-8859-1")
				if warned := m["warning"] != nil; warned != strings.HasPrefix(lines[0], "\x1f") {
					t.Errorf("%.40q: %v", lines, m)
				}
				want = append(want, lines...)
			}
		}
		if got := f.values("t", 0); !slices.Equal(got, want) {
			t.Errorf("%.20q", got)
		}
		for _, body := range []string{"ren\xe9", "a\rb"} {
			m := f.expect(400, "POST", "/broker/topics/t/produce-ndjson?format=lines", body)
			if !strings.Contains(m["message"].(string), "format=raw") {
				t.Error(m)
			}
		}
		f.refuses(400, "bad_parameter", "POST", "/broker/topics/t/produce-ndjson?format=raw&envelope=1", "{}")
	}
}
