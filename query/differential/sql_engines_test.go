//go:build linux && !race

package differential

// SQLite and DuckDB, as judges of statements.

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"os"
	process "os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// A row has nil, a string or a *big.Rat in each column. Truth values are 0 and 1, times and intervals milliseconds.
type row []any

// engine is another implementation of SQL.
type engine interface {
	load(t *testing.T, d *dataset) // in place of the last one
	run(s *statement) ([]row, error)
}

func number(text string) any {
	if n, ok := new(big.Rat).SetString(text); ok {
		return n
	}
	return "not a number: " + text
}

func dropTables() (all []string) {
	for _, table := range slices.Concat([]string{"log"}, streamTables, lookupTables) {
		all = append(all, "DROP TABLE IF EXISTS "+table)
	}
	return all
}

type sqliteEngine struct{ db *sql.DB }

// load gives each field a column, without reading the JSON.
func (e sqliteEngine) load(t *testing.T, d *dataset) {
	do := func(statement string, args ...any) {
		_, err := e.db.Exec(statement, args...)
		testkit.Must(t, err)
	}
	var names []string
	for _, f := range slices.Concat(fields, messageColumns) {
		names = append(names, "`"+f.name+"`")
	}
	do(strings.Join(dropTables(), ";"))
	do("PRAGMA case_sensitive_like = ON; CREATE TABLE log (" + strings.Join(names, ", ") + ")")
	for _, r := range d.records {
		var values []any
		for _, f := range fields {
			values = append(values, r.values[f.name])
		}
		do("INSERT INTO log VALUES (?"+strings.Repeat(", ?", len(names)-1)+")", append(values, r.columns()...)...)
	}
	do(strings.Join(tableStatements(), ";"))
}

func (e sqliteEngine) run(s *statement) (all []row, err error) {
	rows, err := e.db.Query(s.texts[sqLite])
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		r, into := make(row, len(s.outputs)), make([]any, len(s.outputs))
		for i := range r {
			into[i] = &r[i]
		}
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		for i, v := range r {
			switch v.(type) {
			case int64, float64:
				r[i] = number(fmt.Sprint(v))
			}
		}
		all = append(all, r)
	}
	return all, rows.Err()
}

// duckEngine is a Python process.
type duckEngine struct {
	requests  *json.Encoder
	responses *json.Decoder
}

func startDuckDB(t *testing.T) duckEngine {
	testkit.Slow(t)
	python, err := filepath.Abs("../../bin/duckdb/bin/python") // it warns of a path with dots
	testkit.Must(t, err)
	if _, err := os.Stat(python); err != nil {
		t.Skip("DuckDB is missing: .ci/run duckdb installs it")
	}
	cmd := process.Command(python, "testdata/duck.py")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	testkit.Must(t, err)
	out, err := cmd.StdoutPipe()
	testkit.Must(t, err)
	testkit.Must(t, cmd.Start())
	t.Cleanup(func() { testkit.Must(t, errors.Join(in.Close(), cmd.Wait())) })
	return duckEngine{json.NewEncoder(in), json.NewDecoder(out)}
}

// load has DuckDB read the same JSON as we do.
func (e duckEngine) load(t *testing.T, d *dataset) {
	var values []string
	for _, r := range d.records {
		key, body := "NULL", "NULL"
		trace := "NULL"
		for _, h := range r.Headers {
			trace = quoted(string(h.Value))
		}
		if r.HasKey {
			key = quoted(string(r.Key))
		}
		if r.values != nil {
			body = quoted(string(r.Value))
		}
		values = append(values, fmt.Sprintf("('%s', %d, %d, %s, %d, %s, %s)",
			r.TopicName, r.Partition, r.Offset, key, r.TimeMs, trace, body))
	}
	create := `CREATE TABLE log AS SELECT * REPLACE (price::DECIMAL(9, 2) AS price, weight::DECIMAL(9, 2) AS weight,
			ts::TIMESTAMPTZ::TIMESTAMP AS ts, born::TIMESTAMPTZ::TIMESTAMP AS born,
			[struct_update(l, price := l.price::DECIMAL(9, 2), ts := l.ts::TIMESTAMPTZ::TIMESTAMP) FOR l IN lines] AS lines)
		FROM (SELECT _topic, p::BIGINT AS _partition, o::BIGINT AS _offset, _key, epoch_ms(t) AS _time, _trace,
			unnest(from_json(body, '` + duckFields + `'))
		FROM (VALUES ` + strings.Join(values, ", ") + ") m(_topic, p, o, _key, t, _trace, body))"
	all := slices.Concat(dropTables(), []string{create}, tableStatements())
	_, err := e.run(&statement{texts: concat(strings.Join(all, ";"))})
	testkit.Must(t, err)
}

func (e duckEngine) run(s *statement) ([]row, error) {
	var response struct {
		Rows  []row
		Error string
	}
	if err := e.requests.Encode(map[string]any{"sql": s.texts[duckDB], "params": s.params}); err != nil {
		return nil, err
	}
	if err := e.responses.Decode(&response); err != nil {
		return nil, err
	}
	if response.Error != "" {
		return nil, errors.New(response.Error)
	}
	for _, r := range response.Rows {
		for i, v := range r {
			if list, ok := v.([]any); ok {
				r[i] = number(list[0].(string))
			}
		}
	}
	return response.Rows, nil
}
