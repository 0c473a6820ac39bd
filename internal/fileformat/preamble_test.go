package fileformat

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// outcome is what a scan must come to: its rows, and a part of its warnings or of its error.
type outcome struct{ rows, warning, refusal string }

func (want outcome) check(t *testing.T, input string, o Options) {
	t.Helper()
	o.Flags = true
	rows, warnings, err := scan(strings.NewReader(input), o)
	refusal := ""
	if err != nil {
		refusal = err.Error()
	}
	has := func(text, part string) bool { return strings.Contains(text, part) && (text == "") == (part == "") }
	if rows != want.rows || !has(warnings, want.warning) || !has(refusal, want.refusal) {
		t.Errorf("%.200q is read as %.200s, with %q and %q; want %+v", input, rows, warnings, refusal, want)
	}
}

const (
	account   = "Account:;XX00 1234\r\nBalance:;120,10 EUR\r\n\r\n"
	statement = "Day;Payee;Sum\r\n15;Bakery;3,5\r\n"
	booking   = `{"Day":15,"Payee":"Bakery","Sum":3.5}`
)

func TestAPreambleIsSkippedOnlyIfTheHeaderIsCertain(t *testing.T) {
	for input, want := range map[string]outcome{
		account + statement:                         {rows: booking, warning: "line 4 is taken for the header"},
		"\uFEFFMarch;;\r;;\r" + statement:           {rows: booking, warning: "--skip-lines 2"},
		"Statement\n" + statement:                   {rows: booking, warning: "--skip-lines 1"},
		"Account;Giro\nBalance;120\n" + statement:   {refusal: "use --skip-lines 2"}, // it may be two tables
		account + "Day;Payee;Sum\n":                 {refusal: "use --skip-lines 3"},
		account + "Name;Town;Land\nAnn;Rome;Italy":  {refusal: "use --skip-lines 3"},
		account + statement + "Balance:;116,60\n":   {refusal: "use --skip-lines 3"},
		account + statement + statement:             {refusal: "use --skip-lines 3"},
		account + "15;Bakery;3,5\n16;Cafe;4\n":      {refusal: "--skip-lines N"},
		"Account:;1;EUR;x\nFrom:;2;;\n" + statement: {refusal: "use --skip-lines 2"},
		"0,0,x\n": {refusal: "--columns"},

		"Town;2025\n8001;1\n8002;3\n\n" + statement: {refusal: "use --skip-lines 4"},
		"Period:;1.3.2026\n" + statement:            {rows: booking, warning: "--skip-lines 1"},
		"March\n\"Booking\nday\";Sum\n15;3,5\n":     {refusal: "--skip-lines"},
	} {
		want.check(t, input, Options{Format: CSV})
	}
}

func TestATableThatBeginsInItsFirstLineIsReadFromThere(t *testing.T) {
	for input, want := range map[string]outcome{
		"a,b\n1,2\n3\n":              {rows: `{"a":1,"b":2}`, refusal: "line 3 has only 1"},
		"a,b\nv,w\nx,y,z\n4,5\n6,7":  {rows: `{"a":"v","b":"w"}`, refusal: `line 3 has "z"`},
		"Title\na;b\n1;2\n":          {rows: `{"Title":"a;b"} {"Title":"1;2"}`, warning: "use --skip-lines 1"},
		"Account:;Giro\nDay;Payee\n": {rows: `{"Account:":"Day","Giro":"Payee"}`, warning: "--skip-lines N"},
		"15.03.2026;x\na;b\n":        {rows: `{"15.03.2026":"a","x":"b"}`, warning: "--columns"},

		"Title\na;b\nx;y\n":    {rows: `{"Title":"a;b"} {"Title":"x;y"}`, warning: "use --skip-lines 1"},
		"Title\na;b:\n1;2\n":   {rows: `{"Title":"a;b:"} {"Title":"1;2"}`, warning: "use --skip-lines 1"},
		"Title\na;2026\n1;2\n": {rows: `{"Title":"a;2026"} {"Title":"1;2"}`, warning: "use --skip-lines 1"},
		"Tags\na;b\nc\n":       {rows: `{"Tags":"a;b"} {"Tags":"c"}`},
	} {
		want.check(t, input, Options{Format: CSV})
	}
}

func TestSkippedLinesMayHoldAnything(t *testing.T) {
	for lines, want := range map[int]outcome{
		4: {rows: booking},
		0: {refusal: "line 1 is not UTF-8"},
		1: {refusal: "use --skip-lines 4"},
		7: {refusal: "fewer lines than --skip-lines 7"},
	} {
		want.check(t, "\"\xff\r"+account+statement, Options{Format: CSV, SkipLines: &lines})
	}
	outcome{rows: booking, refusal: "line 6 has only"}.
		check(t, account+statement+"End\n", Options{Format: CSV, SkipLines: new(3)})
}

func TestColumnsNameATableWithoutAHeader(t *testing.T) {
	for _, c := range []struct {
		input, columns string
		skip           *int
		want           outcome
	}{
		{"\uFEFF15,Bakery,3.5", "Day,Payee,Sum", nil, outcome{rows: booking}},
		{"1,5;2,5\n", `a,"b, c"`, nil, outcome{rows: `{"a":1.5,"b, c":2.5}`}},
		{"x;y,1\nz,2\n", "a,b", nil, outcome{rows: `{"a":"x;y","b":1} {"a":"z","b":2}`}},
		{"x\ny\n", "a", nil, outcome{rows: `{"a":"x"} {"a":"y"}`}},
		{"1,2,3\n", "a,b", nil, outcome{refusal: "no name in --columns"}},
		{"Title\n1,2\n", "a,b", nil, outcome{refusal: "--skip-lines N"}},
		{"Title,,\nFrom:,1,\n1,2,3\n", "a,b,c", nil, outcome{refusal: "skip it with --skip-lines 2"}},
		{"1,\n2,y\n", "a,b", nil, outcome{rows: `{"a":1,"b":null} {"a":2,"b":"y"}`}},
		{statement, "a,b,c", nil, outcome{refusal: "skip it with --skip-lines 1"}},
		{statement, "a,b,c", new(1), outcome{rows: `{"a":15,"b":"Bakery","c":3.5}`}},
		{"a,b\n", "a,b", new(0), outcome{rows: `{"a":"a","b":"b"}`, warning: "looks like a header"}},
	} {
		c.want.check(t, c.input, Options{Format: CSV, Columns: c.columns, SkipLines: c.skip})
	}
}

func TestSettingsThatCannotApplyAreRefused(t *testing.T) {
	for _, o := range []Options{
		{Format: CSV, Columns: "a,a"},
		{Format: CSV, Columns: "a,,b"},
		{Format: CSV, Columns: "a\nb"},
		{Format: Lines, Columns: "a"},
		{Format: CSV, SkipLines: new(-1)},
		{Format: JSON, SkipLines: new(0)},
		{Format: CSV, Encoding: "ansi"},
		{Format: CSV, Encoding: "iso-2022-kr"},
		{Format: Raw, Encoding: "latin1"},
	} {
		if o.Check(false) == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}

func TestAPipesRowsAreHeldBackOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		rows := make(chan string, 2)
		go func() {
			o := Options{Format: CSV, BytesMax: 100, Wait: time.Second}
			err := Scan(r, o, func(string) {}, func(_ int, row []byte) error {
				rows <- string(row)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			close(rows)
		}()
		began := time.Now()
		for _, part := range []string{account, statement, "15;Bakery;3,5\n"} {
			if _, err := io.WriteString(w, part); err != nil {
				t.Fatal(err)
			}
			if part != account && (<-rows != booking || time.Since(began) != time.Second) {
				t.Errorf("another row, or after %v", time.Since(began))
			}
		}
		w.Close()
		<-rows
	})
}
