package clients

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

const cutShort = `{"ok":false,"error":"truncated_result","truncated_by":"time",` +
	`"message":"beyond its time limit. For an incomplete result, add partial=true"}`

// sqlServer returns the URL of a server with the topic "sales". A word in a statement chooses a fault.
func sqlServer(t *testing.T) string {
	s := servertest.Start(t, servertest.Options{})
	s.Connect(t).MustDo(t, "POST", "/broker/topics/sales/produce-ndjson?partition=0",
		`{"id":9007199254740993,"price":1234567890.123456789012,"at":"2024-03-10T08:00:00Z"}`+"\n"+
			`{"id":2,"price":0.1,"at":"2024-03-10T09:00:00Z"}`+"\n")
	var seen sync.Map
	return reverseproxy.Start(t, s.Addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		_, repeated := seen.LoadOrStore(string(body), true)
		switch has := func(word string) bool { return bytes.Contains(body, []byte(word)) }; {
		case has("lost") && !repeated:
			server.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		case has("old_server"):
			r.URL.Path = "/broker/none"
		case has("slow"):
			time.Sleep(time.Second)
		case has("breaks_off"):
			fmt.Fprint(w, "{\"ok\":true,\"rows\":[\n{\"ms\":1}\n"+cutShort+"\n")
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		case has("cut_short") && !has("by_old") && !r.URL.Query().Has("partial"):
			http.Error(w, cutShort, http.StatusUnprocessableEntity)
			return
		case has("cut_short"):
			fmt.Fprintf(w, `{"ok":true,"columns":["ms"],"rows":[{"ms":%s}],"truncated":true,"truncated_by":"time",`+
				`"deleted_topics":["a"],"stats":{},"warnings":[]}`, r.URL.Query().Get("timeout_ms"))
			return
		}
		server.ServeHTTP(w, r)
	})
}

func TestSQLSuites(t *testing.T) {
	begin(t)
	for name, argv := range map[string][]string{
		"python":     {python, "-W", "error", "-m", "unittest", "-v", "test_sql"},
		"typescript": {"node", "--test-reporter=spec", "sql.test.mjs"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			start(t, []string{"AYDER_SERVER=" + sqlServer(t)}, argv...).finish()
		})
	}
}

// sqlClient also returns where its warnings are collected.
func sqlClient(t *testing.T) (*client.Client, *[]string) {
	t.Parallel()
	var warnings []string
	c, err := client.New(sqlServer(t), client.Options{
		Token: "dev", Timeout: testkit.HangGuard,
		OnWarning: func(err error) { warnings = append(warnings, err.Error()) },
	})
	testkit.Must(t, err)
	t.Cleanup(c.Close)
	return c, &warnings
}

func TestSQLValuesInGo(t *testing.T) {
	c, _ := sqlClient(t)
	before := time.Date(2024, 3, 10, 9, 30, 0, 0, time.FixedZone("", 3600))
	r, err := c.SQL(t.Context(), "SELECT id, price FROM sales WHERE at < $1", before)
	testkit.Must(t, err)
	want := []map[string]any{{"id": json.Number("9007199254740993"), "price": json.Number("1234567890.123456789012")}}
	if !reflect.DeepEqual(r.Rows, want) || fmt.Sprint(r.Columns, r.Stats.Scanned, r.Stats.Matched) != "[id price] 2 1" {
		t.Errorf("%+v", r)
	}
	var typed []struct{ ID int64 }
	if err := r.Decode(&typed); err != nil || len(typed) != 1 || typed[0].ID != 1<<53+1 {
		t.Errorf("%v, %v", typed, err)
	}
	for want, param := range map[string]any{
		"1180591620717411303424": new(big.Int).Lsh(big.NewInt(1), 70),
		"0.125":                  big.NewRat(1, 8),
		"2.5":                    big.NewFloat(2.5),
		"it's":                   []byte("it's"),
		"<nil>":                  nil,
	} {
		r, err := c.SQL(t.Context(), "SELECT $1 AS v FROM sales", param)
		if err != nil || fmt.Sprint(r.Rows[0]["v"]) != want {
			t.Errorf("want %s: %v, %v", want, r.Rows, err)
		}
	}
	r, err = c.SQL(t.Context(), "SELECT epoch(INTERVAL $1) AS s FROM sales", 1500*time.Millisecond)
	if err != nil || r.Rows[0]["s"] != json.Number("1.5") {
		t.Errorf("an interval: %v, %v", r.Rows, err)
	}
	for _, param := range []any{math.NaN(), big.NewRat(1, 3), []byte{0xff}} {
		_, err := c.SQL(t.Context(), "SELECT $1 FROM sales", param)
		if !strings.HasPrefix(fmt.Sprint(err), "the parameter $1") {
			t.Errorf("%v: %v", param, err)
		}
	}
}

func TestSQLMistakesInGo(t *testing.T) {
	c, warnings := sqlClient(t)
	r, err := c.SQL(t.Context(), "SELECT prize FROM sales")
	if err != nil || len(r.Warnings) != 1 || r.Stats.Missing["prize"] != 2 ||
		!reflect.DeepEqual(*warnings, []string{"SQL: " + r.Warnings[0]}) {
		t.Errorf("%+v, %v, warnings %q", r, err, *warnings)
	}
	_, err = c.SQL(t.Context(), "SELECT id\nFROM sails")
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Line != 2 || e.Column != 6 {
		t.Errorf("an unknown topic: %#v", err)
	}
	if _, err = c.SQL(t.Context(), "SELECT old_server FROM sales"); !errors.Is(err, client.ErrOldServer) {
		t.Errorf("an old server: %v", err)
	}
	for _, word := range []string{"cut_short", "breaks_off", "cut_short AS by_old"} {
		_, err = c.SQL(t.Context(), "SELECT "+word+" FROM sales")
		if e, ok := errors.AsType[*client.TruncatedError](err); !ok || e.Result.TruncatedBy != "time" ||
			!strings.HasSuffix(e.Error(), "set AllowTruncated") {
			t.Errorf("%s: %v", word, err)
		}
	}
	allowed := client.SQLOptions{TimeLimit: time.Minute, AllowTruncated: true}
	r, err = c.SQLWith(t.Context(), allowed, "SELECT cut_short FROM sales")
	if err != nil || r.TruncatedBy != "time" || r.Rows[0]["ms"] != json.Number("60000") || len(r.Warnings) != 1 {
		t.Errorf("one that is allowed: %+v, %v", r, err)
	}
}

func TestSQLRetriesInGo(t *testing.T) {
	c, _ := sqlClient(t)
	if r, err := c.SQL(t.Context(), "-- lost\n/* once */ select id FROM sales"); err != nil || len(r.Rows) != 2 {
		t.Errorf("a query: %+v, %v", r, err)
	}
	r, err := c.SQL(t.Context(), "CREATE PIPELINE p INTO big AS SELECT id FROM sales WHERE price > $1", 1)
	if err != nil || r.Pipeline != "p" {
		t.Errorf("a creation: %+v, %v", r, err)
	}
	if _, err = c.SQL(t.Context(), "/* /*/ SELECT */ lost */ DROP PIPELINE p"); !errors.Is(err, client.ErrUncertain) {
		t.Errorf("a drop: %v", err)
	}
	if _, err = c.SQL(t.Context(), "DROP PIPELINE p"); !errors.Is(err, client.Code("unknown_pipeline")) {
		t.Errorf("a second drop: %v", err)
	}
}
