package integration

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

var smallServer = servertest.Options{Args: []string{"--memory-limit", "128MiB"}}

// manyRows has about 3 MB of rows, which is more than such a server keeps. Only its last message has the field late.
const (
	manyRows  = "SELECT *, lpad('', 1000, 'x') AS pad FROM t"
	rowsCount = 3000

	failsMidway = "SELECT lpad('', CASE n WHEN 1 THEN 1000 ELSE 15000000 END, 'x') AS pad FROM t"
)

func manyMessages() string {
	return strings.Repeat(`{"n":1}`+"\n", rowsCount-1) + `{"n":6,"late":"a\nb"}`
}

// beginSQL returns once the head of the response has come.
func beginSQL(t *testing.T, addr, version, query, statement string) *http.Response {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	fmt.Fprintf(c, "POST /broker/sql?%s HTTP/%s\r\nHost: a\r\nAuthorization: Bearer dev\r\n"+
		"Content-Length: %d\r\n\r\n%s", query, version, len(statement), statement)
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	testkit.Must(t, err)
	return r
}

// checkStreams asks for large results in each way. query is added to the requests.
func checkStreams(t *testing.T, addr, query string) error {
	ask := func(version, format, statement string) (*http.Response, string, error) {
		r := beginSQL(t, addr, version, query+"&format="+format, statement)
		body, err := io.ReadAll(r.Body)
		return r, string(body), err
	}
	var result struct {
		Columns []string
		Rows    []struct{ N int }
	}
	r, body, err := ask("1.1", "json", manyRows)
	if err != nil || json.Unmarshal([]byte(body), &result) != nil || len(result.Rows) != rowsCount ||
		len(result.Columns) != 3 || r.ContentLength >= 0 {
		return fmt.Errorf("json: %d rows, columns %v, %v: %.200s", len(result.Rows), result.Columns, err, body)
	}
	r, body, err = ask("1.1", "csv", manyRows+" WHERE typo IS NULL")
	if err != nil || !strings.HasPrefix(body, "n,late,pad\r\n1,,x") || strings.Count(body, "\r\n") != 1+rowsCount ||
		!strings.Contains(r.Trailer.Get("Ayder-Warning"), "typo") {
		return fmt.Errorf("csv: %v, %v: %.200s", r.Trailer, err, body)
	}
	for _, format := range []string{"json", "ndjson", "csv"} {
		r, body, err = ask("1.1", format, failsMidway)
		last := body[strings.LastIndex(strings.TrimSpace(body), "\n")+1:]
		if r.StatusCode != 200 || err == nil || !strings.HasPrefix(last, `{"ok":false,"error":"output_too_large"`) {
			return fmt.Errorf("%s that fails midway: %d, %v, %.200s", format, r.StatusCode, err, last)
		}
		if r, body, _ = ask("1.0", format, manyRows); r.StatusCode != 422 || !strings.Contains(body, "HTTP/1.1") {
			return fmt.Errorf("%s over HTTP/1.0: %d %.200s", format, r.StatusCode, body)
		}
	}
	return nil
}

func TestALargeResultIsStreamed(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, smallServer)
	s.Connect(t).MustDo(t, "POST", "/broker/topics/t/produce-ndjson?partition=0", manyMessages())
	testkit.Must(t, checkStreams(t, s.Addr, "timeout_ms=600000"))
	for format, lines := range map[string]int{"ndjson": rowsCount, "table": 1 + rowsCount, "json": 1} {
		out := clitest.Must(t, s.Addr, "", "sql", "-o", format, manyRows)
		if strings.Count(out, "\n") != lines || strings.Count(out, strings.Repeat("x", 1000)) != rowsCount ||
			(format != "table" && !json.Valid([]byte(out[strings.LastIndex(out[:len(out)-1], "\n")+1:]))) {
			t.Errorf("as %s, the command prints %.200s", format, out)
		}
	}
	out, code := clitest.Run(t, s.Addr, "", "sql", failsMidway)
	if code == 0 || !strings.HasPrefix(out, "ayder: the text") {
		t.Errorf("the command says %.200s, with the status %d", out, code)
	}
	body, _ := io.ReadAll(beginSQL(t, s.Addr, "1.1", "max_bytes=2500", manyRows).Body)
	if text := string(body); strings.Count(text, `"n":1`) != 2 || !strings.Contains(text, `"truncated_by":"output"`) {
		t.Errorf("with max_bytes: %.3000s", text)
	}
}

func TestAFollowerForwardsALargeResult(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.StartCluster(t, 3, smallServer)
	g.MustDo("POST", "/broker/topics/t/produce-ndjson?partition=0", manyMessages())
	g.Steadily(func(leader *cluster.Node) error {
		return checkStreams(t, g.Others(leader)[0].Addr(), "consistency=leader")
	})
}

func TestAForwardedResultBreaksOffWhenANodeStops(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	g := servertest.StartCluster(t, 3, smallServer)
	g.MustDo("POST", "/broker/topics/t/produce-ndjson?partition=0", manyMessages())
	for _, stopsLeader := range []bool{true, false} {
		stopped := g.Leader()
		follower := g.Others(stopped)[0]
		if !stopsLeader {
			stopped = follower
		}
		r := beginSQL(t, follower.Addr(), "1.1", "consistency=leader&format=csv", "SELECT lpad('', 500000, 'x') FROM t")
		g.Stop(stopped)
		if n, err := io.Copy(io.Discard, r.Body); r.StatusCode != 200 || err == nil {
			t.Errorf("the status %d and %d bytes: %v", r.StatusCode, n, err)
		}
		g.Start(stopped)
	}
}

func TestStalledReadersOfResultsLeaveWorkersAndMemoryToOthers(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := servertest.Start(t, smallServer)
	c := s.Connect(t)
	c.MustDo(t, "POST", "/broker/topics/t/produce-ndjson?partition=0", manyMessages())
	stalled := 0
	for beginSQL(t, s.Addr, "1.1", "", "SELECT lpad('', 50000, 'x') FROM t").StatusCode == 200 {
		stalled++
		if stalled > 40 {
			t.Fatal("nothing bounds the streams")
		}
	}
	if stalled < 6 { // such a server has two workers, and two stand-ins for waits for the tier store
		t.Errorf("only %d streams have begun", stalled)
	}
	c.MustDo(t, "POST", "/broker/sql", "SELECT count(*) FROM t")
	c.MustDo(t, "POST", "/kv/a/b", "1")
}

func TestPartialTotalsAreAnError(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	s := servertest.Start(t, smallServer)
	p := patternTest{t, s.Addr, "dev"}
	var lines strings.Builder
	for n := range 40_000 {
		fmt.Fprintf(&lines, `{"user":"user-%d"}`+"\n", n)
	}
	p.put("t", lines.String())
	const top = "SELECT count(*) AS n FROM t GROUP BY lpad(user, 1000, 'x') ORDER BY n DESC LIMIT 1"
	for _, format := range []string{"json", "ndjson", "csv"} {
		p.do("POST /broker/sql?format="+format+" "+top, "truncated_result", `"truncated_by":"memory"`, "fewer groups",
			"--memory-limit", "!LIMIT")
	}
	p.do("POST /broker/sql?partial=true "+top, `"rows":[{"n":1}],"truncated":true,"truncated_by":"memory"`)
	if out, code := clitest.Run(t, s.Addr, "", "sql", top); code == 0 || !strings.Contains(out, "--partial") {
		t.Errorf("the command says %s, with the status %d", out, code)
	}

	const totals = `"aggregate":{"group_by":["user"],"measures":[{"op":"count"}]}}`
	p.do(`POST /broker/query {"source":{"topic":"t"},`+totals, "truncated_result", `"truncated_by":"output"`)
	p.do(`POST /broker/query?partial=true {"source":{"topic":"t"},`+totals, `"truncated":true`, "next_offsets")
	p.do(`POST /broker/query {"source":{"topic":"t","limit":5},`+totals, `"truncated_by":"limit"`, "!error")
}
