package fileformat

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

// scan returns the messages with a space between them.
func scan(r io.Reader, o Options) (messages, warnings string, err error) {
	var all []string
	o.BytesMax = cmp.Or(o.BytesMax, 1<<20)
	err = Scan(r, o, func(w string) { warnings += w + "\n" }, func(_ int, m []byte) error {
		all = append(all, string(m))
		return nil
	})
	return strings.Join(all, " "), warnings, err
}

const twoRows = `{"a":1.5,"b":"x y"} {"a":-2,"b":true}`

var readable = []struct {
	format      Format
	input, want string
}{
	{CSV, "a,b\n1.5,x y\n-2,true\n", twoRows},
	{CSV, "\uFEFFa;b\r\n1,5;x y\r\n-2;TRUE", twoRows},
	{CSV, "a\tb\r1.5\tx y\r-2\ttrue\r", twoRows},
	{CSV, "\"a\";\"b\"\n\"1.5\";\"x y\"\n\"-2\";\"true\"\n", twoRows},
	{CSV, "\na , b,\n1.5, \"x y\" ,\n  \n-2,true\n,,\n", twoRows},
	{CSV, "a,b\n1.5  \t,x y\t\n\t\"-2\"\t,\ttrue\t\r\n\t,\t\n", twoRows},
	{CSV, "a\t,b\t\n1.5\t,x y\t\n-2\t,true\t\n", twoRows},
	{CSV, "\"a\"\t;\"b\"\t\n\"1,5\"\t;\"x y\"\t\n-2\t;true\t\n", twoRows},
	{CSV, "\ta,\tb\n\t1.5,\tx y\n\t-2,\ttrue\n", twoRows},
	{CSV, "\tprice, net\n0\t1\n", `{"_row":0,"price, net":1}`},
	{CSV, "a\tb\tc\n\t\t1\n", `{"a":null,"b":null,"c":1}`},
	{CSV, "a,b\n123456789012\t,12345678901\t\n", `{"a":"123456789012","b":12345678901}`},
	{CSV, "a,b\n1234567890.12\t,123456789012\n", `{"a":1234567890.12,"b":123456789012}`},
	{CSV, "a,b\n\"123456789012\"\t,\"123456789012\t\"\n", `{"a":"123456789012","b":"123456789012\t"}`},
	{CSV, "sep=:\na:b\n1.5:x y\n-2:True\n", twoRows},
	{CSV, "\xff\xfea\x00\t\x00b\x00\n\x001\x00\t\x00\xe4\x00", `{"a":1,"b":"ä"}`},
	{CSV, "a,b,c,d\n007,,\" \"\"x\"\",\n\",5\" disk\n", `{"a":"007","b":null,"c":" \"x\",\n","d":"5\" disk"}`},
	{CSV, ",id\n0,12345678901234567890\n", `{"_row":0,"id":12345678901234567890}`},
	{CSV, "name;price, net\na,b;1\n", `{"name":"a,b","price, net":1}`},
	{CSV, "a,b\n", ""},
	{JSON, `[{"a":1.5,"b":"x y"},{"a":-2,"b":true}]`, twoRows},
	{JSON, "\uFEFF[\r\n {\"a\": 1.5,\r\n \"b\": \"x y\"},\r\n {\"a\": -2,\r\"b\": true}\r\n]\r\n", twoRows},
	{JSON, `{"a":1.5,"b":"x y"}{"a":-2,"b":true}`, twoRows},
	{JSON, `[[1],[]][] [10.5e3,null] 12 "x"`, `[1] [] 10.5e3 null 12 "x"`},
	{Lines, "\uFEFFa\r\n\nb", "a  b"},
	{NDJSON, "[1]\r\n\n[2]", "[1]  [2]"},
	{Raw, "[12] start\n\xff\r\n", "[12] start \xff\r"},
	{Raw, "12:00:00,123 up\n12:00:01,456 down\n", "12:00:00,123 up 12:00:01,456 down"},
	{Raw, "{}\n{}\n", "{} {}"},
}

func TestFilesAsTheyAreSaved(t *testing.T) {
	for _, c := range readable {
		got, warnings, err := scan(strings.NewReader(c.input), Options{Format: c.format})
		if got != c.want || warnings != "" || err != nil {
			t.Errorf("%q is read as %s: %s%v", c.input, got, warnings, err)
		}
	}
}

var refused = []struct {
	format       Format
	input, cause string
}{
	{CSV, "a,b\n\"1\n\",2\n3\n", "line 4 has only 1 of the 2 columns"},
	{CSV, "a,b\r1,2,3\r", `line 2 has "3" in column 3`},
	{CSV, "Sales,,\n,,\na,b,c\n", "use skip_lines=2"},
	{CSV, "a,a\n", `line 1 names two columns "a"`},
	{CSV, "a\n\"x\n", "line 2 has a quote that is not closed"},
	{CSV, "a\n\"" + strings.Repeat("x\n", 100), "line 2 has a quote that is not closed"},
	{CSV, "a\n\"x\"y\n", "line 2 has text after the closing quote"},
	{CSV, "a\nK\xe4se\n", "line 2 is not UTF-8"},
	{CSV, `{"a":1,"b":2}`, "format=ndjson"},
	{CSV, "```csv\na,b\n", "code fence"},
	{JSON, "[1,\r\n2,\r\n]", "line 3 is not valid JSON: there is a comma after"},
	{JSON, "[{\n\"a\":\nNaN}]", "line 3 is not valid JSON: invalid character 'N'"},
	{JSON, "[1 2]", "want a comma"},
	{JSON, "[{}", "cut off"},
	{JSON, "[12", "cut off"},
	{JSON, `{"a":`, "cut off"},
	{JSON, "2026-12-31", "format=lines"},
	{JSON, "a,b\n1,2\n", "format=csv"},
	{NDJSON, "{\n\"a\":1}\n", "format=json"},
	{NDJSON, `{"a":NaN}`, `at "NaN}"`},
	{NDJSON, "{}{}", "format=json"},
	{NDJSON, "1\n\n{\n", "line 3 is not a single JSON value"},
	{Lines, "a\rb\r", "carriage return alone"},
	{Raw, "[" + strings.Repeat("{},", 100), "line 1 is longer than 100 bytes; the input looks like a JSON array"},
}

func TestRefusalsNameTheLineAndTheCause(t *testing.T) {
	for _, c := range refused {
		_, _, err := scan(strings.NewReader(c.input), Options{Format: c.format, BytesMax: 100})
		if err == nil || !strings.Contains(err.Error(), c.cause) {
			t.Errorf("%q: %v, want %s", c.input, err, c.cause)
		}
	}
}

func TestWhatIsDoubtfulGetsOneWarning(t *testing.T) {
	for _, c := range []struct {
		format         Format
		input, warning string
	}{
		{Raw, "a,b\n1,2\n", "--format csv"},
		{Raw, "{\n\"a\":1\n}\n", "--format json"},
		{NDJSON, "[1,2]\n", "--format json"},
		{JSON, "[1,2]\n[3,4]\n", "--format ndjson"},
		{CSV, "zip\n01234\n12345\n02345\n", `"01234" in line 2 is stored as text`},
		{CSV, "a;b\n1.234;x\n2.345;y\n", `"1.234" in line 2, which is read as a fraction`},
		{CSV, "a\tb\n1,5\tx\n", `"1,5" in line 2 is stored as text`},
		{CSV, "a,b\n\"12.50\t\",x\n", `"12.50\t" in line 2 is stored as text`},
		{CSV, "a,b\n1\t,x\n123456789012\t,y\n", `"123456789012" in line 3 is stored as text`},
		{CSV, "a\n$1\n$2\n", `"$1" in line 2`},
		{CSV, "a,b\nx,1\nTotal,1\n", "line 3 looks like a row of totals"},
		{CSV, "[1]", "--format json"},
		{CSV, ",b\nx,y\n\uFEFF,b\nx,y\n,b\n", "line 3 repeats the header"},
		{CSV, "a\tb\n\"\t1\n\"\t2\n\"\t3\n\"\t4\n", "line 2 has a quote that joins"},
		{CSV, "1,x\n2,y\n", "line 1 is taken for the header"},
	} {
		_, got, err := scan(strings.NewReader(c.input), Options{Format: c.format, Flags: true})
		if err != nil || !strings.Contains(got, c.warning) || strings.Count(got, "\n") != 1 {
			t.Errorf("%q: %s%v", c.input, got, err)
		}
	}
}

func TestHalfAMessageIsNeverScanned(t *testing.T) {
	for format, input := range map[Format]string{
		Raw: "1\n2", Lines: "1\n2", NDJSON: "1\n2", JSON: "1 2", CSV: "a\n1\n2",
	} {
		broken := io.MultiReader(strings.NewReader(input), iotest.ErrReader(io.ErrClosedPipe))
		for want, r := range map[error]io.Reader{io.ErrClosedPipe: broken, ErrUnfinished: strings.NewReader(input)} {
			got, _, err := scan(r, Options{Format: format, Growing: want == ErrUnfinished})
			if !errors.Is(err, want) || !strings.Contains(got, "1") || strings.Contains(got, "2") {
				t.Errorf("%q is read as %s: %v", input, got, err)
			}
		}
	}
}

func TestRowsAllocateNothing(t *testing.T) {
	input := "a,b,c\n" + strings.Repeat("1.5,\"x, y\",z\n", 10_000)
	n := testing.AllocsPerRun(1, func() {
		err := Scan(strings.NewReader(input), Options{Format: CSV, BytesMax: 1 << 20}, nil,
			func(int, []byte) error { return nil })
		if err != nil {
			t.Fatal(err)
		}
	})
	if n > 500 {
		t.Errorf("%.0f allocations for 10,000 rows", n)
	}
}

// The messages must not depend on the pieces in which the input arrives.
func FuzzScan(f *testing.F) {
	for _, c := range readable {
		f.Add(uint8(c.format), c.input)
	}
	for _, c := range refused {
		f.Add(uint8(c.format), c.input)
	}
	f.Fuzz(func(t *testing.T, format uint8, input string) {
		o := Options{Format: Format(format) % (Raw + 1), BytesMax: 1 << 20}
		want, _, wantErr := scan(iotest.OneByteReader(strings.NewReader(input)), o)
		if o.Format == CSV { // Scan reads the start of a table at once
			read := func(r io.Reader) (rows string, failed bool) {
				s := scanner{Options: o, warn: func(string) {}, skip: len(input) % 2}
				s.SkipLines = new(s.skip)
				err := s.run(r, func(_ int, m []byte) error {
					rows += string(m)
					return nil
				})
				return rows, err != nil
			}
			whole, failed := read(strings.NewReader(input))
			if rows, bad := read(iotest.OneByteReader(strings.NewReader(input))); rows != whole || bad != failed {
				t.Errorf("%s at once, %s byte by byte", whole, rows)
			}
		}
		var got []string
		err := Scan(strings.NewReader(input), o, func(string) {}, func(_ int, m []byte) error {
			if bytes.Contains(m, []byte("\n")) || ((o.Format == CSV || o.Format == JSON) && !json.Valid(m)) {
				t.Errorf("the message %q", m)
			}
			got = append(got, string(m))
			return nil
		})
		if strings.Join(got, " ") != want || (err == nil) != (wantErr == nil) {
			t.Errorf("%q (%v) at once, %q (%v) byte by byte", got, err, want, wantErr)
		}
	})
}

func FuzzCellsFromEncodingCSV(f *testing.F) {
	f.Add(" \"a\",\r\n;")
	f.Fuzz(func(t *testing.T, cell string) {
		if !utf8.ValidString(cell) || strings.TrimRight(cell, " \t") != cell {
			return
		}
		var file bytes.Buffer
		err := csv.NewWriter(&file).WriteAll([][]string{{"a", "b"}, {"1", cell}})
		got, _, scanErr := scan(&file, Options{Format: CSV, TextColumns: "*"})
		var row struct{ A, B string }
		if err = errors.Join(err, scanErr, json.Unmarshal([]byte(got), &row)); err != nil || row.B != cell {
			t.Errorf("%q is read as %s: %v", cell, got, err)
		}
	})
}

func warningsOfColumn(t *testing.T, name, cells string) string {
	t.Helper()
	input := "a\t" + name + "\nx\t" + strings.ReplaceAll(cells, "|", "\nx\t")
	_, warnings, err := scan(strings.NewReader(input), Options{Format: CSV})
	if err != nil {
		t.Fatal(err)
	}
	return warnings
}

func TestCodesDatesAndFormattedNumbersGetOneWarning(t *testing.T) {
	for warning, columns := range map[string][]string{
		"with an exponent":   {`"47E0210"|"2E3"`, "2E3", "1|1234e56", "1e007", "1.5e+999"},
		"has rounded":        {"4.00638E+12"},
		"whose last zero":    {"1.9|1.10", "1.20|1.2"},
		"is stored as text":  {".5|.7", "+1.5", "+5", "n/a|$12", "1 234.5", "1'234", "(12.50)", "−5", "12.50-"},
		"not read as a time": {"15/03/2026|4/3/26", "n/a|15.03.26", "2026/03/15", "15-Mar-26", "2026-03-15 2:30 PM"},
	} {
		for _, cells := range columns {
			got := warningsOfColumn(t, "b", cells)
			if !strings.Contains(got, warning) || strings.Count(got, "\n") != 1 {
				t.Errorf("%s: %q, want one with %q", cells, got, warning)
			}
		}
	}
	for _, name := range []string{"date", "Order Date", "dueDate", "Day", "Buchungsdatum"} {
		if got := warningsOfColumn(t, name, "46096|20260315"); !strings.Contains(got, "not as a date") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestAdviceCanBePasted(t *testing.T) {
	for name, want := range map[string][2]string{
		"Größe":            {"--text-columns Größe", "text_columns=Größe"},
		"Transaction Date": {"--text-columns 'Transaction Date'", "text_columns=Transaction+Date"},
		"P&L's":            {`--text-columns 'P&L'\''s'`, "text_columns=P%26L%27s"},
	} {
		for i, flags := range []bool{true, false} {
			_, got, err := scan(strings.NewReader(name+"\n$1\n"), Options{Format: CSV, Flags: flags})
			if err != nil || !strings.HasSuffix(got, " "+want[i]+"\n") {
				t.Errorf("%q, %v, want %s", got, err, want[i])
			}
		}
	}
}

func TestOrdinaryColumnsGetNoWarning(t *testing.T) {
	for _, cells := range []string{
		"1e6|1.0E10|1e+06|2.5E-7", "1.10|1.90|12.00|3", "1.0|1.25|1.5|2.00", "007|010", "+49301234", "1.2.10|10.0.0.1",
		"2026-03-15|2026-03-15 14:30|2026-03-15T14:30:00Z", "12-34-56", "May|March 5", "46096",
		"2026-03-15 9:05|2026-03-15T09:05+01:00[Europe/Rome]",
	} {
		if got := warningsOfColumn(t, "updates", cells); got != "" {
			t.Errorf("%s: %s", cells, got)
		}
	}
}

func TestDatesAreRewrittenInTheGivenOrder(t *testing.T) {
	for _, c := range []struct{ cell, dayFirst, monthFirst string }{
		{"04/03/2026", "2026-03-04", "2026-04-03"},
		{"4-3-99 9:05", "1999-03-04T09:05", "1999-04-03T09:05"},
		{"15.03.26 14:30:01.5", "2026-03-15T14:30:01.5", ""},
		{"3/15/2026 12:05 AM", "", "2026-03-15T00:05"},
		{"2026/4/3", "2026-04-03", "2026-04-03"},
		{"2026-04-03 2:30\u202fpm", "2026-04-03T14:30", "2026-04-03T14:30"},
		{"3-APR-26", "2026-04-03", "2026-04-03"},
		{"September 3, 2026", "2026-09-03", "2026-09-03"},
		{"2026-04-03 14:30", "2026-04-03 14:30", "2026-04-03 14:30"},
		{"2026-04-03, 14:30", "2026-04-03T14:30", "2026-04-03T14:30"},
		{"15/03/2026 14:30:00 +0100", "2026-03-15T14:30:00 +0100", ""},
		{"3/15/2026 2:30 PM UTC", "", "2026-03-15T14:30 UTC"},
		{"30/12/1899", "1899-12-30", ""},
		{"1.2.10", "1.2.10", "1.2.10"},
		{"30/02/2026", "", ""},
		{"1/1/2026 13:00 PM", "", ""},
	} {
		for order, want := range map[DateOrder]string{DayFirst: c.dayFirst, MonthFirst: c.monthFirst} {
			input := strings.NewReader("d;kept\n" + c.cell + ";" + c.cell)
			got, warnings, err := scan(input, Options{Format: CSV, Dates: order, TextColumns: "kept"})
			if want == "" && (err == nil || !strings.Contains(err.Error(), "is no date in the order")) {
				t.Errorf("%s is read as %s in the order %s: %v", c.cell, got, dateOrders[order], err)
			}
			if want != "" && (got != `{"d":"`+want+`","kept":"`+c.cell+`"}` || warnings != "") {
				t.Errorf("%s is read as %s in the order %s: %s%v", c.cell, got, dateOrders[order], warnings, err)
			}
		}
	}
}

func TestDatesThatAreLeftOrMayBeMisreadGetAWarning(t *testing.T) {
	for cells, want := range map[string]string{
		"15/03/2026 14:30 CET":       "not read as a time",
		"15/03/2026 14:61":           "not read as a time",
		"15. März 2026":              "not read as a time",
		"Sunday, March 15, 2026":     "not read as a time",
		"15/Mar/2026:14:30:00 +0000": "not read as a time",
		"15.03.26|never|1.4.26":      `"1.4.26" in line 4 is not converted`,
		"01/01/0001|15/03/2026":      `"01/01/0001" in line 2 is not converted`,
		"15/03/2055|15/03/55":        `"15/03/55" in line 3, which is read as a date in 2055`,
	} {
		input := strings.NewReader("a;b\nx;" + strings.ReplaceAll(cells, "|", "\nx;"))
		_, got, err := scan(input, Options{Format: CSV, Dates: DayFirst})
		if err != nil || !strings.Contains(got, want) || strings.Count(got, "\n") != 1 {
			t.Errorf("%s: %q, %v, want one with %q", cells, got, err, want)
		}
	}
	if o := (Options{Format: CSV, Dates: DayFirst, TextColumns: "*"}); o.Check(false) == nil {
		t.Error("dates are accepted although no column may be converted")
	}
}
