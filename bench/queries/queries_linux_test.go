package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// Without DuckDB, the rows of SQL are still compared with those of the JSON form.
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
	if err != nil || strings.Count(out.String(), "\n| ") != 2+6+3 {
		t.Fatalf("%v\n%s", err, &out)
	}
}

func TestOtherRowsAreNoticed(t *testing.T) {
	want := []row{{"country": "DE", "total": 0.3}, {"country": "FR", "total": 7.0}}
	nested := func(country string, total float64) row {
		return row{"key": country, "group": map[string]any{"customer.country": country}, "total": total}
	}
	testkit.Must(t, checkSame([]row{nested("FR", 7), nested("DE", 0.30000000000000004)}, want))
	for _, got := range [][]row{want[:1], {want[0], want[0]}, {want[0], nested("FR", 7.01)}} {
		if checkSame(got, want) == nil {
			t.Errorf("%v passes", got)
		}
	}
}
