package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"
)

//go:embed duckdb_runner.py
var duckDBRunner string

// duckDB is one process for all statements, so that it is warm.
type duckDB struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *json.Decoder
	stderr bytes.Buffer
}

func startDuckDB(python string) (*duckDB, error) {
	d := &duckDB{cmd: exec.Command(python, "-c", duckDBRunner)}
	in, errIn := d.cmd.StdinPipe()
	out, errOut := d.cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return nil, err
	}
	d.in, d.out = in, json.NewDecoder(out)
	d.cmd.Stderr = &d.stderr
	return d, d.cmd.Start()
}

// ask returns the rows of a statement, and the CPU time that it has taken. After an error, close tells the reason.
func (d *duckDB) ask(statement string) ([]row, time.Duration, error) {
	if err := json.NewEncoder(d.in).Encode(statement); err != nil {
		return nil, 0, err
	}
	var r struct {
		Ns   time.Duration
		Rows []row
	}
	err := d.out.Decode(&r)
	return r.Rows, r.Ns, err
}

func (d *duckDB) version() (string, error) {
	rows, _, err := d.ask("SELECT ltrim(version(), 'v') AS version")
	if err != nil {
		return "", err
	}
	return fmt.Sprint(rows[0]["version"]), nil
}

// contender reads the topics from their files in dir.
func (d *duckDB) contender(topics []*topic, dir string, rounds int) contender {
	return contender{duckDBName, rounds, func(st statement) ([]row, time.Duration, error) {
		for _, t := range topics {
			if _, _, err := d.ask(t.view(dir, st.duckDB)); err != nil {
				return nil, 0, err
			}
		}
		return d.ask(st.duckDB)
	}}
}

func (d *duckDB) close() error {
	if err := errors.Join(d.in.Close(), d.cmd.Wait()); err != nil {
		return fmt.Errorf("DuckDB: %w: %s", err, &d.stderr)
	}
	return nil
}
