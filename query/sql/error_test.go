package sql

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"ayder/query"
)

// mistake is a statement, with the place of its error and how the message begins.
type mistake struct {
	text, message string
	at            int
}

// mistakes reads testdata/errors.txt, in which » marks the place.
func mistakes(t testing.TB) (all []mistake) {
	file, err := os.ReadFile("testdata/errors.txt")
	if err != nil {
		t.Fatal(err)
	}
	for pair := range strings.SplitSeq(strings.TrimSpace(string(file)), "\n\n") {
		marked, message, _ := strings.Cut(pair, "\n")
		before, after, _ := strings.Cut(marked, "»")
		all = append(all, mistake{before + after, message, len(before)})
	}
	return all
}

func mustFail(t *testing.T, text string, params ...string) *Error {
	t.Helper()
	_, err := parse(text, params...)
	e, ok := err.(*Error)
	if !ok {
		t.Fatalf("%.200s: got %v, want an *Error", text, err)
	}
	return e
}

func TestErrors(t *testing.T) {
	for _, m := range mistakes(t) {
		_, err := parse(m.text)
		if e, ok := err.(*Error); !ok {
			t.Errorf("%s: got %v, want an *Error", m.text, err)
		} else if e.Offset != m.at || !strings.HasPrefix(e.Message, m.message) {
			t.Errorf("%s\n got at %d: %s\nwant at %d: %s", m.text, e.Offset, e.Message, m.at, m.message)
		}
	}
}

func TestLinesAndColumns(t *testing.T) {
	for text, want := range map[string]string{
		"SELECT lowr(a) FROM t":                         "line 1, column 8: unknown function lowr",
		"\uFEFFSELECT lowr(a) FROM t":                   "line 1, column 8: unknown function lowr",
		"SELECT 'größe', lowr(a) FROM t":                "line 1, column 17: unknown function lowr",
		"-- one\nSELECT a,\n\tlowr(a) FROM t":           "line 3, column 2: unknown function lowr",
		"-- one\r\nSELECT a,\r\n\tlowr(a) FROM t":       "line 3, column 2: unknown function lowr",
		"-- one\rSELECT a,\r\tlowr(a) FROM t":           "line 3, column 2: unknown function lowr",
		"SELECT a\nFROM t WHERE -- what?\n\n":           "line 2, column 13: expected an expression",
		"SELECT a\nFROM t WHERE city = 'K\xf6ln'":       "line 2, column 23: the byte 0xF6 is not UTF-8",
		"\xff\xfe" + utf16Of("SELECT a FROM t"):         "line 1, column 1: the statement is in UTF-16",
		utf16Of("SELECT a FROM t"):                      "line 1, column 1: the statement is in UTF-16",
		"\xfe\xff\x00" + utf16Of("SELECT a FROM t")[1:]: "line 1, column 1: the statement is in UTF-16",
	} {
		if got := mustFail(t, text).Error(); !strings.HasPrefix(got, want) {
			t.Errorf("%q\n got %s\nwant %s", text, got, want)
		}
	}
}

func utf16Of(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	return string(b)
}

func TestSpacingDoesNotMatter(t *testing.T) {
	const text = "SELECT a +\n1, count(*) -- rows\nFROM t\nGROUP BY 1;\n"
	want := showPlan(mustParse(t, text).Select)
	for _, variant := range []string{
		"\uFEFF" + text,
		strings.ReplaceAll(text, "\n", "\r\n"),
		strings.ReplaceAll(text, "\n", "\r"),
		strings.ReplaceAll(text, " ", "\u00A0"),
		strings.ReplaceAll(text, " ", "\t\u200B"),
		strings.ReplaceAll(text, "\n", "\n/* ; ' */"),
	} {
		if got := showPlan(mustParse(t, variant).Select); got != want || !Same(text, variant) {
			t.Errorf("%q\n got %s\nwant %s", variant, got, want)
		}
	}
}

// numbered has n copies of a text, with their number in place of #.
func numbered(text, between string, n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(text, "#", fmt.Sprint(i))
	}
	return strings.Join(all, between)
}

// Each limit is reached by a statement that the engine takes, and passed by one more.
func TestLimits(t *testing.T) {
	repeat := strings.Repeat
	list := func(format, element, between string) func(int) string {
		return func(n int) string { return fmt.Sprintf(format, numbered(element, between, n)) }
	}
	for _, c := range []struct {
		most    int
		text    func(n int) string
		message string
	}{
		{TextBytesMax, func(n int) string { return "SELECT a FROM t" + repeat(" ", n-15) }, "the limit is 262144"},
		{tokensMax - 4, list("SELECT a FROM t%s", ";", ""), "more than 60000 words"},
		{63, func(n int) string { return "SELECT " + repeat("(", n) + "a" + repeat(")", n) + " FROM t" }, "nested"},
		{63, list("SELECT %s a FROM t", "NOT", " "), "nested more than 64"},
		{heightMax, list("SELECT a%s FROM t", "+a", ""), "more than 256 operators in a row"},
		{query.ItemsMax - 1, list("SELECT %s FROM t", "a", " OR "), "more than 20000 operators"},
		{query.ListValuesMax, list("SELECT a IN (%s) FROM t", "-#", ","), "more than 10000 values"},
		{query.ColumnsMax, list("SELECT %s FROM t", "a", ","), "more than 256 columns"},
		{query.ColumnsMax, list("SELECT a FROM t ORDER BY %s", "a#", ","), "more than 256 terms"},
		{query.ColumnsMax, list("SELECT a FROM t GROUP BY %s", "a", ","), "more than 256 terms"},
		{query.GroupsMax, list("SELECT 1 FROM t GROUP BY %s", "a#", ","), "at most 16 expressions"},
		{query.GroupsMax, list("SELECT DISTINCT %s FROM t", "a#", ","), "at most 16 expressions"},
		{query.AggregatesMax, list("SELECT %s FROM t", "sum(a#)", ","), "more than 64 aggregates"},
		{query.PathNamesMax, list("SELECT %s FROM t", "a", "."), "more than 32 names"},
		{query.NameBytesMax, list("SELECT %s FROM t", "a", ""), "longer than 256 bytes"},
		{query.NameBytesMax, list("SELECT a AS %s FROM t", "a", ""), "longer than 256 bytes"},
		{lookupsMax, list("SELECT a FROM t %s", "JOIN TABLE l# ON l#._key = a", " "), "more than 8 of JOIN TABLE"},
		{64, list("SELECT %s FROM t", "regexp_matches(a, '#')", " OR "), "more than 64 regular expressions"},
		{8, list("SELECT %s FROM t", "regexp_matches(a, '"+repeat("x", 512)+"')", " OR "), "4096 bytes of them"},
		{16, list("SELECT %s FROM t", "regexp_matches(a, '[一-龥]#', 'i')", " OR "), "a wide range"},
		{8, list("SELECT %s FROM t", "regexp_extract(a, '(?i)[一-龥][一-龥]#')", " || "), "a wide range"},
	} {
		if err := compiles(mustParse(t, c.text(c.most))); err != nil {
			t.Errorf("%.60s: %v", c.text(c.most), err)
		}
		if e := mustFail(t, c.text(c.most+1)); !strings.Contains(e.Message, c.message) {
			t.Errorf("%.60s\n got %v\nwant %s", c.text(c.most+1), e, c.message)
		}
	}
}

// Written out, these would have 2^50 operators, or gigabytes of text. Walking them would not end.
func TestExpansionIsCounted(t *testing.T) {
	doubling := "SELECT sum(a) AS a0"
	for i := range 50 {
		doubling += fmt.Sprintf(", a%d + a%[1]d AS a%d", i, i+1)
	}
	for _, text := range []string{
		doubling + " FROM t",
		"SELECT a" + strings.Repeat(" BETWEEN b AND c", 50) + " FROM t",
		"SELECT " + strings.Repeat("CASE ", 50) + "a" +
			strings.Repeat(" WHEN 1 THEN 1 WHEN 2 THEN 2 END", 50) + " FROM t",
	} {
		if e := mustFail(t, text); !strings.Contains(e.Message, "more than 20000 operators") {
			t.Errorf("%.60s: %v", text, e)
		}
	}
	megabyte := `"` + strings.Repeat("x", 1<<20) + `"`
	for _, text := range []string{
		"SELECT " + numbered("a = $1", " OR ", 5000) + " FROM t",
		"SELECT " + numbered("length($1)", " OR ", 5000) + " FROM t",
		"SELECT a = $1 AS z FROM t ORDER BY " + numbered("z", " OR ", 5000),
	} {
		if e := mustFail(t, text, megabyte); !strings.Contains(e.Message, "constants have more than") {
			t.Errorf("%.60s: %v", text, e)
		}
	}
}

func TestSlowSearchesAreNotFolded(t *testing.T) {
	long := `"` + strings.Repeat("a", searchedBytesMax) + `"`
	for _, text := range []string{"regexp_matches($1, 'b')", "$1 ILIKE '%_b%'", "trim($1, 'é')"} {
		if e := mustParse(t, "SELECT "+text+" FROM t", long).Select.Columns[0].Expr; e.IsLeaf() {
			t.Errorf("%s was folded", text)
		}
	}
}
