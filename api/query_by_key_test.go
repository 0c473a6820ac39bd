package api

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
)

// The queue of the workers is for scans. It neither refuses queries by key, nor do they fill it.
func TestManyQueriesByKeyWaitForTheirTurn(t *testing.T) {
	const clients = 300
	f := newFixture(t, "auto", func(o *settings) { o.QueryWorkers = 1 })
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":1,"compact":true}`)
	for key := range 3 {
		f.expect(200, "POST", fmt.Sprint("/broker/topics/t/produce?key=k", key), fmt.Sprintf(`{"n":%d}`, key))
	}
	ask := func(timeoutMs int, statement string) *bufio.Reader {
		c, r := f.dial()
		fmt.Fprint(c, post(fmt.Sprint("/broker/sql?timeout_ms=", timeoutMs), statement))
		return r
	}
	byKey := func(key int) string { return fmt.Sprintf("SELECT n FROM t WHERE _key = 'k%d'", key%3) }
	const patient, scan = 600_000, "SELECT sum(n) AS n FROM t"
	var readers []*bufio.Reader
	var sums []int
	free := f.holdNextRead(func() { ask(patient, scan) })
	for i := range clients {
		readers, sums = append(readers, ask(patient, byKey(i))), append(sums, i%3)
	}
	waitFor(t, "they are queued", func() bool { return f.queries().Waiting > 0 })
	expect(t, ask(20, byKey(0)), `503 "overloaded"`) // its time is up
	for range queriesQueuedMax / 2 {
		readers, sums = append(readers, ask(patient, scan)), append(sums, 3)
	}
	free()
	for i, r := range readers {
		status, text := answer(t, r, "POST")
		if status != 200 || !strings.Contains(text, fmt.Sprintf(`"rows":[{"n":%d}]`, sums[i])) {
			t.Fatal(i, status, text)
		}
	}
}

func TestQueriesByKeyThatWaitForTheirClientsKeepNoOtherWaiting(t *testing.T) {
	const stalled = queriesQueuedMax / 4 // as many as a token may run
	f := newFixture(t, "auto", func(o *settings) { o.Memory = 128 << 20 })
	f.expect(201, "POST", "/broker/topics", `{"name":"t","partitions":1,"compact":true}`)
	f.expect(200, "POST", "/broker/topics/t/produce?key=k", `{"n":7,"parts":[`+strings.Repeat("1,", 999)+`1]}`)
	const large = "SELECT lpad('x', 50000, 'y') AS pad FROM t, unnest(parts) AS u(part) WHERE _key = 'k'"
	for i := range stalled {
		c, r := f.dial()
		fmt.Fprint(c, post("/broker/sql?timeout_ms=10000", large))
		if line, err := r.ReadString('\n'); !strings.Contains(line, " 200 ") {
			t.Fatalf("beside %d clients that do not read: %q, %v", i, line, err)
		}
	}
	f.expect(200, "POST", "/broker/sql?timeout_ms=10000", "SELECT n FROM t WHERE _key = 'k'")
}
