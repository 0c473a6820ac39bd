package api

import (
	"bufio"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"ayder/broker"
	"ayder/internal/budget"
	"ayder/test/testkit"
)

const uploadBytes = 200_000

// announce sends the head of a large request, and returns the head of the first answer.
func (f *fixture) announce(t *testing.T, start string) (net.Conn, *bufio.Reader, string) {
	c, r := f.dial()
	fmt.Fprintf(c, "%sHost: x\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", start, uploadBytes)
	return c, r, readHead(t, r, "HEAD")
}

const produceStart = "POST /broker/topics/t/produce HTTP/1.1\r\nAuthorization: Bearer dev\r\n"

func uploadFixture(t *testing.T, backend string) *fixture {
	f := newFixture(t, backend, func(s *settings) { s.UploadBytes = 2 * uploadBytes })
	f.create(1)
	return f
}

func TestUploadsShareABudget(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := uploadFixture(t, backend)
		admitted := func() (c net.Conn, r *bufio.Reader) {
			waitFor(t, "memory", func() bool {
				var head string
				if c, r, head = f.announce(t, produceStart); strings.Contains(head, " 100 ") {
					return true
				}
				c.Close()
				return false
			})
			return c, r
		}
		finishes, r := admitted()
		leaves, _ := admitted()
		_, _, head := f.announce(t, produceStart)
		if !strings.Contains(head, " 503 ") || !strings.Contains(head, "Retry-After") {
			t.Fatal(head)
		}
		body := strings.Repeat("x", uploadBytes)
		chunked, refusal := f.dial()
		fmt.Fprintf(chunked, "%sHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s", produceStart, len(body), body)
		if status, text := answer(t, refusal, "POST"); status != 503 || !strings.Contains(text, "--upload-bytes") {
			t.Fatal(status, text)
		}
		if status, m := f.call("POST", "/broker/topics/t/produce", body[:60_000]); status != 200 {
			t.Fatal("a small request:", status, m)
		}

		fmt.Fprint(finishes, body)
		if status, text := answer(t, r, "POST"); status != 200 {
			t.Fatal(status, text)
		}
		admitted()
		leaves.Close()
		admitted()
	})
}

func TestUploadsWithoutATokenLeaveMemory(t *testing.T) {
	f := uploadFixture(t, "auto")
	for range 3 {
		f.announce(t, "GET /health HTTP/1.1\r\n")
	}
	if _, _, head := f.announce(t, produceStart); !strings.Contains(head, " 100 ") {
		t.Fatal(head)
	}
}

func TestUploadsCountAsInflatedAndDecoded(t *testing.T) {
	f := uploadFixture(t, "auto")
	others := f.broker.Uploads().Writers.Claim(nil)
	c, r := f.dial()
	post := func(target, fields, body string) int {
		fmt.Fprintf(c, "POST %s HTTP/1.1\r\nAuthorization: Bearer dev\r\nHost: x\r\n%sContent-Length: %d\r\n\r\n%s",
			target, fields, len(body), body)
		status, _ := answer(t, r, "POST")
		return status
	}
	z, lines := string(compress(t, strings.Repeat("x", uploadBytes))), strings.Repeat(`{"value":"x"}`+"\n", 3000)
	ops := opsOf(slices.Repeat([]string{produceOp(0, "")}, 1000)...)
	for _, want := range []int{503, 200} {
		others.Release()
		if want == 503 {
			others.Resize(2 * uploadBytes)
		}
		if status := post("/broker/topics/t/produce", "Content-Encoding: gzip\r\n", z); status != want {
			t.Fatal("inflated:", status)
		}
		if status := post("/broker/topics/t/produce-ndjson?envelope=1", "", lines); status != want {
			t.Fatal("decoded:", status)
		}
		if status := post("/broker/atomic", "", ops); status != want {
			t.Fatal("operations:", status)
		}
	}
	waitFor(t, "all memory is back", func() bool { return f.broker.Uploads().Writers.Stats().Used == 0 })
}

func TestChunkedUploadsOfTicketsAreNotAnonymous(t *testing.T) {
	f := uploadFixture(t, "auto")
	f.announce(t, "GET /health HTTP/1.1\r\n")
	_, ticket := f.call("POST", "/broker/tickets", `{"method":"POST","url":"/broker/topics/t/produce"}`)
	for target, want := range map[any]int{ticket["url"]: 200, "/broker/topics/t/produce": 401} {
		c, r := f.dial()
		fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n",
			target, uploadBytes, strings.Repeat("x", uploadBytes))
		if status, text := answer(t, r, "POST"); status != want {
			t.Fatal(status, text)
		}
	}
}

// Requests that follow a large one in its buffer are not lost when it takes that buffer along.
func TestPipelinedLargeBodiesKeepTheirBytes(t *testing.T) {
	eachBackend(t, func(t *testing.T, backend string) {
		f := newFixture(t, backend)
		f.create(1)
		var values []string
		var requests strings.Builder
		for i, size := range []int{uploadBytes, 10, uploadBytes, uploadBytes, 10} {
			values = append(values, `"`+strings.Repeat(fmt.Sprint(i), size)+`"`)
			requests.WriteString(post("/broker/topics/t/produce-ndjson", values[i]))
		}
		c, r := f.dial()
		go fmt.Fprint(c, requests.String())
		for range values {
			if status, text := answer(t, r, "POST"); status != 200 {
				t.Fatal(status, text)
			}
		}
		var page struct{ Messages []struct{ Value string } }
		f.decode(&page, "GET", "/broker/consume/t/g/0?offset=0", "")
		for i, want := range values {
			if i >= len(page.Messages) || page.Messages[i].Value != want {
				t.Fatalf("message %d of %d differs", i, len(page.Messages))
			}
		}
	})
}

func TestRefusedUploadsCountAsOverload(t *testing.T) {
	f := uploadFixture(t, "auto")
	log := f.broker.Options().Slow
	earlier, from := log.NewRecorder(), now()
	const seeded = 100 // a series that lasts beyond the test, so that the log reports it
	for i := range int64(seeded) {
		earlier.Refused(from+i*10e9, "")
	}
	for range 3 { // the last finds no memory
		f.announce(t, produceStart)
	}
	f.announce(t, "POST /broker/topics/t/produce HTTP/1.1\r\n") // is refused for another reason
	if r, _ := log.Refusals(); r.Count != seeded+1 || !strings.Contains(r.Reason, "--upload-bytes") {
		t.Errorf("%+v", r)
	}
}

func TestKeyedLinesAreRefusedBeforeTheyTakeMemory(t *testing.T) {
	if !testkit.OwnProcess(t) {
		return
	}
	const lines = 60_000 // so that the body itself needs no reservation
	f := uploadFixture(t, "auto")
	uploads := f.server.broker.Uploads().Writers
	others := uploads.Claim(nil)
	others.Resize(uploads.Stats().Limit)
	defer others.Release()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f.expect(503, "POST", "/broker/topics/t/produce-ndjson?format=raw&key_from=json:i", strings.Repeat("\n", lines))
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > lines*decodedBytes/2 {
		t.Errorf("the refused request has allocated %d bytes", took)
	}
}

func TestAWaitingPollCountsItsOffsets(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		const join = `{"member":"a","pattern":"t*","session_ms":300000}` // a poll waits a third of that at most
		generation := f.must("POST", "/broker/groups/g/join", join).Generation
		const offset = `{"topic":"t","partition":0,"offset":0}`
		count := pollBytesMax / len(offset)
		body := `{"offsets":[` + strings.Repeat(offset+",", count) + offset + "]}"
		path := fmt.Sprint("/broker/groups/g/poll?member=a&wait_ms=30000&generation=", generation)
		s := f.askForPages(post(path, body))
		f.awaitWaiting(1)
		used := func() int { return int(f.broker.Uploads().Writers.Stats().Used) }
		if kept := len(body) + count*int(unsafe.Sizeof(broker.PartitionOffset{})); used() < kept {
			t.Errorf("%d bytes are counted, and %d kept", used(), kept)
		}
		f.put(0, "a")
		s.begins("application/json")
		waitFor(t, "the memory to be released", func() bool { return used() == 0 })
	})
}

func TestSmallBatchesOfManyEnvelopesWaitForMemoryOfTheirOwn(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		const path = "/broker/topics/t/produce-ndjson?envelope=1"
		memory, line := f.server.envelopeMemory, `{"value":1}`+"\n"
		many := strings.Repeat(line, 2000)
		uploads := f.broker.Uploads().Writers
		uploads.Claim(nil).Resize(uploads.Stats().Limit)
		others := memory.Claim(nil)
		others.Resize(memory.Stats().Limit)
		f.expect(200, "POST", path, strings.Repeat(line, 100))
		f.expect(503, "POST", path+"&timeout_ms=1", many)

		gone, _ := f.dial()
		fmt.Fprint(gone, post(path, many))
		c, r := f.dial()
		fmt.Fprint(c, post(path, many), post(path, line))
		waitFor(t, "two requests to wait", func() bool { return memory.Stats().Waiting == 2 })
		gone.Close()
		others.Release()
		for _, want := range []string{`"count":2000`, `"count":1`} {
			if status, text := answer(t, r, "POST"); status != 200 || !strings.Contains(text, want) {
				t.Fatal(status, text)
			}
		}
		waitFor(t, "all memory is back", func() bool { return memory.Stats().Used == 0 })
	})
}

const envelopesT = "/broker/topics/t/produce-ndjson?envelope=1"

var manyEnvelopes = strings.Repeat(`{"value":1}`+"\n", 2000)

// useUpEnvelopeMemory does what batches do that wait for a stalled disk.
func (f *fixture) useUpEnvelopeMemory() *budget.Claim {
	claim := f.server.envelopeMemory.Claim(nil)
	claim.Resize(f.server.envelopeMemory.Stats().Limit)
	return claim
}

func TestARocketTopicDoesNotWaitForTheMemoryOfEnvelopes(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":4,"mode":"rocket"}`)
		for p := range 4 { // Each takes a range of offsets from the log.
			f.expect(200, "POST", fmt.Sprint(envelopesT, "&partition=", p), manyEnvelopes)
		}
		f.useUpEnvelopeMemory()
		for p := range 4 {
			f.expect(200, "POST", fmt.Sprint(envelopesT, "&partition=", p), manyEnvelopes)
		}
	})
}

// Its client may have written something newer since.
func TestABatchThatWaitsForMemoryIsDroppedIfItsClientLeaves(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(1)
		memory, others := f.server.envelopeMemory, f.useUpEnvelopeMemory()
		before := f.connections()
		c, _ := f.dial()
		fmt.Fprint(c, post(envelopesT, manyEnvelopes))
		waitFor(t, "the batch to wait", func() bool { return memory.Stats().Waiting == 1 })
		testkit.Must(t, c.(*net.TCPConn).SetLinger(0))
		c.Close()
		waitFor(t, "the server to notice", func() bool { return f.connections() <= before })
		others.Release()
		waitFor(t, "the wait to end", func() bool { return memory.Stats().Used == 0 })
		if m := f.expect(200, "POST", produceT, "newer"); m["offset"] != 0.0 {
			t.Error(m)
		}
	})
}

// A commit can take as long as its client likes, as when it is to reach a node that is down.
func TestABatchThatHasWaitedKeepsNoMemoryUntilItsCommit(t *testing.T) {
	eachLoops(t, func(t *testing.T, f *fixture) {
		f.create(4)
		memory := f.server.envelopeMemory
		for _, where := range []string{"partition=0", "partition=1", "partition=2", "partition=3", "route=key"} {
			others := f.useUpEnvelopeMemory()
			f.log.Set(func(m *memLog) { m.Hold = true })
			c, r := f.dial()
			fmt.Fprint(c, post(envelopesT+"&timeout_ms=60000&"+where, manyEnvelopes))
			waitFor(t, "the batch to wait", func() bool { return memory.Stats().Waiting == 1 })
			others.Release()
			waitFor(t, "its commit to begin", func() bool { return f.log.Commits() == 1 })
			if used := memory.Stats().Used; used > 0 {
				t.Errorf("%s: %d bytes are reserved", where, used)
			}
			f.log.Release()
			if status, text := answer(t, r, "POST"); status != 200 || !strings.Contains(text, `"count":2000`) {
				t.Fatal(status, text)
			}
		}
	})
}
