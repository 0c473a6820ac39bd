package eval

import (
	"testing"

	"ayder/query"
	"ayder/query/sql"
)

func TestAStreamedResultThatWasOvertakenFailsInEveryFormat(t *testing.T) {
	for _, format := range []string{RowsAsJSON, RowsAsNDJSON, RowsAsCSV} {
		q := SQLQuery{Statement: &Statement{Statement: new(sql.Statement)}, Format: format}
		q.Select = &query.Select{From: make([]query.Table, 1)}
		for _, partial := range []bool{false, true} {
			task := &Task{Inputs: []Input{{overtaken: true}}, Partial: partial}
			if err := q.checkWhole(task, new(query.Rows), true); (err == nil) != partial {
				t.Errorf("%s with partial=%v: %v", format, partial, err)
			}
		}
	}
}
