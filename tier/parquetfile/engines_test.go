package parquetfile

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// sqlRow is a message as testdata/engines.py prints it.
func sqlRow(m *message) []any {
	orNull := func(v any, present bool) any {
		if !present {
			return nil
		}
		return v
	}
	bytes := func(b []byte, present bool) any { return orNull(append([]byte{}, b...), present) }
	headers := [][]any{}
	for name, value, rest, ok := record.NextHeader(m.Headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		headers = append(headers, []any{strings.ToValidUTF8(string(name), "\uFFFD"), bytes(value, true)})
	}
	return []any{
		m.partition, m.offset, min(m.TimeMs, timeMaxMs), bytes(m.Key, m.HasKey),
		bytes(m.Value, !m.Null || len(m.Value) > 0), headers, min(m.frameMs, timeMaxMs), bytes(m.Idem, m.HasIdem),
		orNull(min(m.DeliverAtMs, timeMaxMs), m.DeliverAtMs != 0), flagsOf(&m.Record),
	}
}

func TestSQLEnginesReadTheFiles(t *testing.T) {
	testkit.Slow(t)
	const python = "../../bin/parquet/bin/python"
	if _, err := os.Stat(python); err != nil {
		t.Skip("DuckDB, pyarrow and fastparquet are not in bin/parquet, where .ci/run installs them")
	}
	dir := t.TempDir()
	ordered, _ := messagesOf(shopEvent, 1<<20)
	for name, messages := range map[string][]message{
		"empty": nil, "odd": oddMessages(), "random": randomMessages(testkit.Random(t), 12_000), "ordered": ordered,
		"jumping": jumpingTimes(),
	} {
		rows := [][]any{}
		for i := range messages {
			rows = append(rows, sqlRow(&messages[i]))
		}
		want, err := json.Marshal(rows)
		testkit.Must(t, err)
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name+".json"), want, 0o644))
		file := encode(t, Limits{GroupBytes: 3 * pageBytes / 2}, messages)
		testkit.Must(t, os.WriteFile(filepath.Join(dir, name+".parquet"), file, 0o644))
	}
	if out, err := exec.CommandContext(t.Context(), python, "testdata/engines.py", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
