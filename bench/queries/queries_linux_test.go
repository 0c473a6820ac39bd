package main

import (
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// Without DuckDB, the rows of SQL are still compared with those of the other formats and stores.
func TestEveryFigureIsMeasured(t *testing.T) {
	testkit.LongOnly(t)
	python := "python3"
	if exec.Command(python, "-c", "import duckdb").Run() != nil {
		python = ""
	}
	var out strings.Builder
	err := run([]string{
		"-shrink=100", "-rounds=1", "-ayder=" + proc.Binary(t), "-python=" + python, "-dir=" + t.TempDir(),
		"-args=" + strings.Join(testkit.SmallLog, " "),
	}, &out)
	all, _ := chooseStatements(nil)
	if err != nil || strings.Count(out.String(), "\n| `") != len(all) || !strings.Contains(out.String(), "alone") {
		t.Fatalf("%v\n%s", err, &out)
	}
}

func TestOtherRowsAreNoticed(t *testing.T) {
	const at = "2026-05-28T21:42:30Z"
	want := []row{{"at": at, "tags": []any{"a"}, "total": 0.3}, {"at": nil, "tags": []any{}, "total": 7.0}}
	with := func(name string, v any) []row {
		changed := maps.Clone(want[0])
		changed[name] = v
		return []row{want[1], changed}
	}
	testkit.Must(t, checkSame(with("total", 0.30000000000000004), want, 1e-10))
	testkit.Must(t, checkSame(with("at", "2026-05-28T21:42:30.000Z"), want, 1e-10))
	for _, got := range [][]row{
		want[:1],
		{want[0], want[0]},
		with("total", 0.3001), with("total", "0.3"), with("tags", []any{"b"}),
		with("at", "2026-05-28T21:42:30.001Z"),
	} {
		if checkSame(got, want, 1e-10) == nil {
			t.Errorf("%v passes", got)
		}
	}
}

func TestDuckDBIsToldOnlyTheFieldsThatAreNamed(t *testing.T) {
	view := (&topic{name: "t", columns: clickColumns}).view("d", "SELECT visitor.city, ms FROM t")
	if want := "columns = {ms: 'BIGINT', visitor: 'STRUCT(city VARCHAR)'})"; !strings.HasSuffix(view, want) {
		t.Errorf("%s does not end with %s", view, want)
	}
}
