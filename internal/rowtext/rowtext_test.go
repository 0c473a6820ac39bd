package rowtext

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCSV(t *testing.T) {
	for row, want := range map[string][2]string{ // as CSV, and for a spreadsheet if that differs
		`{"a":1,"b":-2.5e3}`:              {`1,-2.5e3`},
		`{"b":true,"a":null}`:             {`,true`},
		`{ "\u0061" : "", "c":1 }`:        {`"",`},
		`{}`:                              {`,`},
		`{"a":"x,y","b":"say \"hi\""}`:    {`"x,y","say ""hi"""`},
		`{"a":"1\n2","b":"K\u00e4se"}`:    {"\"1\n2\",Käse"},
		`{"a":[1,2],"b":{"c":"=d"}}`:      {`"[1,2]","{""c"":""=d""}"`},
		`{"a":"=1+1","b":"-5"}`:           {`=1+1,-5`, `"'=1+1","'-5"`},
		`{"a":"+1","b":"@A1"}`:            {`+1,@A1`, `"'+1","'@A1"`},
		`{"a":" \u200b=1","b":"\uff1d1"}`: {" \u200b=1,＝1", "\"' \u200b=1\",\"'＝1\""},
		`{"a":"\tx","b":"x;=1"}`:          {"\tx,x;=1", "\"'\tx\",\"x;'=1\""},
		`{"a":"1=1","b":"é-"}`:            {`1=1,é-`},
	} {
		if want[1] == "" {
			want[1] = want[0]
		}
		for i, spreadsheet := range []bool{false, true} {
			got := NewCSV([]string{"a", "b"}, spreadsheet).AppendRow(nil, []byte(row))
			if string(got) != want[i]+"\r\n" {
				t.Errorf("%s, spreadsheet %v: %q, want %q", row, spreadsheet, got, want[i])
			}
		}
	}
}

// Where the decimal mark is a comma, spreadsheets split at semicolons, and a quote within such a cell means nothing.
func TestNoSeparatorBeginsAFormula(t *testing.T) {
	row := []byte(`{"a":1,"b":"x;=1;\t=2\t; @3\n-4;\"=5\";y"}`)
	line := NewCSV([]string{"a", "b"}, true).AppendRow(nil, row)
	for _, cell := range bytes.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(";\t\r\n", r) }) {
		if mayBeFormula(bytes.TrimLeft(cell, `"`)) {
			t.Errorf("%q has the cell %q", line, cell)
		}
	}
}

func TestHeader(t *testing.T) {
	columns := []string{"-a", "sum(a, b)", "1"}
	if got := NewCSV(columns, false).AppendHeader(nil); string(got) != "-a,\"sum(a, b)\",1\r\n" {
		t.Errorf("csv: %q", got)
	}
	if got := NewCSV(columns, true).AppendHeader(nil); string(got) != "\uFEFF\"'-a\",\"sum(a, b)\",1\r\n" {
		t.Errorf("spreadsheet: %q", got)
	}
}

func FuzzCSVReadsBack(f *testing.F) {
	f.Add("a", "=\"b\",\n")
	f.Fuzz(func(t *testing.T, name, text string) {
		if !utf8.ValidString(name) || !utf8.ValidString(text) || strings.Contains(name+text, "\r") { // Go drops those
			return
		}
		row, _ := json.Marshal(map[string]string{name: text})
		w := NewCSV([]string{name}, false)
		got, err := csv.NewReader(bytes.NewReader(w.AppendRow(w.AppendHeader(nil), row))).ReadAll()
		if err != nil || len(got) != 2 || got[0][0] != name || got[1][0] != text {
			t.Errorf("%q, %v", got, err)
		}
	})
}
