package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/test/testkit"
)

func TestClientSQL(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("sales", sales)
	const table = "country  total\nFR          20\nDE         0.5\n"
	file := filepath.Join(t.TempDir(), "by country.sql")
	testkit.Must(t, os.WriteFile(file, []byte("\uFEFF-- totals\r\n"+salesByCountry+";\r\n"), 0o600))
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{salesByCountry}, table},
		{[]string{file}, table},
		{[]string{"-"}, table},
		{nil, table},
		{[]string{"-o", "csv"}, "country,total\r\nFR,20\r\nDE,0.5\r\n"},
		{[]string{"-o", "ndjson"}, `{"country":"FR","total":20}` + "\n" + `{"country":"DE","total":0.5}` + "\n"},
		{
			[]string{
				"SELECT $1 AS a, $2 AS b, $3 AS c FROM sales LIMIT 1", "-o", "spreadsheet",
				"--param", "-1", "--param", `"-1"`, "--param", "a,b",
			},
			"\uFEFFa,b,c\r\n-1,\"'-1\",\"a,b\"\r\n",
		},
	} {
		if got := clitest.Must(t, p.addr, salesByCountry, append([]string{"sql"}, c.args...)...); got != c.want {
			t.Errorf("%q: %q, want %q", c.args, got, c.want)
		}
	}
	p.has(clitest.Must(t, p.addr, salesByCountry, "sql", "-o", "json"), salesRows)
	out, code := clitest.Run(t, p.addr, "SELECT *\r\n\tFROM sale -- 3 rows", "sql")
	if code != 4 || !strings.HasSuffix(out, "\n   FROM sale -- 3 rows\n        ^\n") {
		t.Errorf("exit status %d: %s", code, out)
	}
	if out, code := clitest.Run(t, p.addr, "", "sql", "missing.sql"); code != 2 {
		t.Errorf("exit status %d: %s", code, out)
	}
}

func TestClientPipelinesInSQL(t *testing.T) {
	p, _ := startPatternTest(t)
	p.put("sales", sales)
	const create = "CREATE PIPELINE p INTO out AS\nSELECT count(*) + $1 AS n FROM sales GROUP BY " + tumbling
	p.has(clitest.Must(t, p.addr, create, "pipeline", "create", "-", "--param", "10"), `"name":"p"`)
	p.has(clitest.Must(t, p.addr, "", "sql", create, "--param", "10"), `"name":"p"`)
	p.awaitRows("SELECT * FROM out", `{"n":12}`)
	p.has(clitest.Must(t, p.addr, "", "pipeline", "describe", "p", "-o", "table"), "\n"+create+"\n-- $1 is 10\n")
	const other = "CREATE PIPELINE p INTO out AS SELECT * FROM sales"
	if out, code := clitest.Run(t, p.addr, other, "pipeline", "replace", "p", "-"); code != 5 {
		t.Errorf("exit status %d: %s", code, out)
	}
	p.has(clitest.Must(t, p.addr, other, "pipeline", "replace", "p", "-", "--discard-windows"), `"revision":1`)
	out, _ := clitest.Run(t, p.addr, other+" WHERE", "pipeline", "create", "-")
	p.has(out, "bad_query", "^\n")
	p.has(clitest.Must(t, p.addr, "", "sql", "drop pipeline p"), `"deleted":true`)
}
