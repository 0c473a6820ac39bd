package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// table prints rows in columns; cells are separated by tabs. Only a terminal gets times and sizes in readable
// units, because scripts compute with them. But a moment is a number only in a column whose name says _MS.
func (s *session) table(head string, rows []string) error {
	w := tabwriter.NewWriter(s.Out, 0, 0, 2, ' ', 0)
	columns := strings.Split(head, "\t")
	if s.OutTerminal {
		head = strings.ReplaceAll(head, "_MS", "")
	}
	fmt.Fprintln(w, head)
	for _, r := range rows {
		cells := strings.SplitN(r, "\t", len(columns))
		for i := range cells {
			if s.OutTerminal {
				cells[i] = readable(columns[i], cells[i])
			} else if isMoment(columns[i]) && !strings.HasSuffix(columns[i], "_MS") {
				cells[i] = timestamp(cells[i])
			}
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	err := w.Flush()
	ofMessages := slices.Contains(columns, "BYTES") && !slices.Contains(columns, "FILES")
	if err == nil && len(rows) > 0 && ofMessages {
		s.explain("Sizes are before compression, so the disk may hold less.")
	}
	return err
}

// view is one table in a response's output.
type view struct {
	list    string // the member that holds the rows, or the only one; empty: the answer is the only row
	columns string // members of a row, separated by spaces; see object.member. That of a moment may lack its _ms
}

// head names each column after its innermost member.
func (v *view) head() string {
	var names []string
	for column := range strings.FieldsSeq(v.columns) {
		names = append(names, column[strings.LastIndex(column, ".")+1:])
	}
	return strings.ToUpper(strings.Join(names, "\t"))
}

// dropUnused removes the columns that end in a question mark, unless a row has their member.
func (v *view) dropUnused(objects []object) {
	var kept []string
	for column := range strings.FieldsSeq(v.columns) {
		name, optional := strings.CutSuffix(column, "?")
		if !optional || slices.ContainsFunc(objects, func(o object) bool { return o[name] != nil }) {
			kept = append(kept, name)
		}
	}
	v.columns = strings.Join(kept, " ")
}

type object map[string]json.RawMessage

// member finds a name, or a path such as settings.dispatch. It returns nil if there is none.
func (o object) member(path string) json.RawMessage {
	name, rest, nested := strings.Cut(path, ".")
	var inner object
	if nested && json.Unmarshal(o[name], &inner) == nil {
		return inner.member(rest)
	}
	return o[path]
}

// show prints the response to a GET: as tables for people, or unchanged for scripts.
func (s *session) show(path string, views ...view) error {
	body, _, err := s.client.do(s.ctx, getCall(path, nil))
	if err != nil {
		return err
	}
	return s.showAnswer(body, views...)
}

func (s *session) showAnswer(body []byte, views ...view) error {
	if !s.tables {
		return s.printJSON(body)
	}
	var answer object
	if err := decode(body, &answer); err != nil {
		return err
	}
	for i, v := range views {
		rows, err := v.rows(answer)
		if err != nil {
			return err
		}
		if i > 0 {
			if len(rows) == 0 {
				continue
			}
			fmt.Fprintln(s.Out)
		}
		if err := s.table(v.head(), rows); err != nil {
			return err
		}
	}
	if string(answer["truncated"]) == "true" {
		s.notice("the list is truncated: the server has more than fit in one response")
	}
	return nil
}

// rows also drops the unused columns from the view.
func (v *view) rows(answer object) (rows []string, err error) {
	var objects []object
	if v.list == "" {
		objects = append(objects, answer)
	} else if list, ok := answer[v.list]; ok && list[0] == '{' {
		objects = make([]object, 1)
		err = decode(list, &objects[0])
	} else if ok {
		err = decode(list, &objects)
	}
	v.dropUnused(objects)
	for _, o := range objects {
		var cells []string
		for column := range strings.FieldsSeq(v.columns) {
			cells = append(cells, cmp.Or(printable(cmp.Or(cell(o.member(column)), cell(o[column+"_ms"]))), "-"))
		}
		rows = append(rows, strings.Join(cells, "\t"))
	}
	return rows, err
}

func cell(value json.RawMessage) string {
	var text string
	if json.Unmarshal(value, &text) == nil {
		return text
	}
	var names []string
	if json.Unmarshal(value, &names) == nil {
		return strings.Join(names, ",")
	}
	return string(value)
}
