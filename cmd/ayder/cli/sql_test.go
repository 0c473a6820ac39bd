package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// sqlAgainst runs ayder sql on a terminal, with a server that has one response.
func sqlAgainst(t *testing.T, status int, response string, args ...string) (out, notices string, code int) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	}))
	defer server.Close()
	var stdout, stderr strings.Builder
	code = Run(t.Context(), append([]string{"sql", "--server", server.URL}, args...), func(string) string { return "" },
		Streams{In: strings.NewReader("SELECT 1"), Out: &stdout, Err: &stderr, Terminal: true, OutTerminal: true})
	return stdout.String(), stderr.String(), code
}

func TestSQLTable(t *testing.T) {
	out, _, _ := sqlAgainst(t, 200, `{"columns":["s","n","o"],"rows":[{"s":"東京","n":1,"o":[1]},{"s":"","n":12.5},`+
		`{"s":"NULL","n":null,"o":"a\nb"}]}`)
	const want = "s          n  o\n東京       1  [1]\n\"\"      12.5  NULL\n\"NULL\"  NULL  \"a\\nb\"\n"
	if out != want {
		t.Errorf("got\n%swant\n%s", out, want)
	}
}

func TestSQLValuesCannotDriveTheTerminal(t *testing.T) {
	const text = `"\u001b[2J\r` + "\u009b\u202e\x7f" + `"`
	for _, format := range sqlCommand.outputs {
		result := fmt.Sprintf(`{"columns":[%s],"rows":[{%[1]s:%[1]s},{%[1]s:[%[1]s]}],"warnings":[%[1]s]}`, text)
		out, notices, code := sqlAgainst(t, 200, result, "-o", format)
		if code != 0 || strings.ContainsAny(out+notices, "\x1b\r\u009b\u202e\x7f") || !strings.Contains(out, "[2J") ||
			!strings.Contains(notices, "[2J") {
			t.Errorf("%s: exit status %d, %q, %q", format, code, out, notices)
		}
	}
}

func TestATruncatedResultNeverLooksWhole(t *testing.T) {
	const result = `{"columns":["n"],"rows":[{"n":7}],"truncated":true,"truncated_by":"time"}`
	for args, want := range map[string]string{
		"--partial": "n\n7\n... (truncated)\n", "-o json --partial": result + "\n", "-o csv --partial": "n\n7\n",
		"-o table": "", "-o json": "", "-o csv": "", "-o ndjson": "", "-o spreadsheet": "",
	} {
		out, notices, code := sqlAgainst(t, 200, result, strings.Fields("-q "+args)...)
		if out != want || (code == 0) != (want != "") || !strings.Contains(notices, "raise --timeout") {
			t.Errorf("%s: exit status %d, %q, %q", args, code, out, notices)
		}
	}
}

func TestTheCaretIsUnderThePlace(t *testing.T) {
	long := strings.Repeat("a", 100)
	for _, c := range []struct {
		statement    string
		line, column int
		want         string
	}{
		{"SELECT '東京' X", 1, 13, "  SELECT '東京' X\n                ^\n"},
		{"SELECT\r'\x1b' X", 2, 5, "  '\\u001b' X\n           ^\n"},
		{"SELECT a\n", 2, 1, "\n  \n  ^\n"},
		{long + " X" + long, 1, 102, "..." + long[:59] + " X" + long[:59] + "...\n" + strings.Repeat(" ", 65) + "^\n"},
		{"SELECT a", 7, 1, "(400 bad_query)\n"},
	} {
		refusal := fmt.Sprintf(`{"error":"bad_query","message":"no","line":%d,"column":%d}`, c.line, c.column)
		_, notices, code := sqlAgainst(t, 400, refusal, c.statement)
		if code != 1 || !strings.HasSuffix(notices, c.want) {
			t.Errorf("%q: exit status %d:\n%s", c.statement, code, notices)
		}
	}
}

func TestAStatementMayBeginWithAComment(t *testing.T) {
	out, notices, _ := sqlAgainst(t, 200, `{"columns":["n"],"rows":[{"n":7}]}`, "-- x=1\nSELECT n FROM t", "-o", "csv")
	if out != "n\n7\n" {
		t.Errorf("%q, %q", out, notices)
	}
}

func TestAServerWithoutSQLIsNamed(t *testing.T) {
	_, notices, code := sqlAgainst(t, 404, `{"error":"not_found","message":"There is nothing at this path"}`)
	if code == 0 || !strings.Contains(notices, oldServer) {
		t.Errorf("exit status %d, %q", code, notices)
	}
}

func TestOnlyHarmlessStatementsAreRetried(t *testing.T) {
	for text, want := range map[string][2]bool{
		"-- drop\n/* a\nb */ select 1":         {true, true},
		"CREATE PIPELINE p":                    {false, true},
		"/* /* */ select */ DROP PIPELINE p":   {false, false},
		"/* a /* b */ c */ CREATE PIPELINE p":  {false, true},
		"CREATE OR REPLACE PIPELINE 'discard'": {false, true},
		"-- select\nDROP PIPELINE p":           {false, false},
		"-- select\rDROP PIPELINE p\nselect":   {false, false},
	} {
		if q, _ := (&statement{SQL: text}).call(http.MethodPost, sqlPath); [2]bool{q.asks, q.repeat} != want {
			t.Errorf("%q: asks %v, repeat %v", text, q.asks, q.repeat)
		}
	}
}
