package query

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var exprTokens = regexp.MustCompile(`[()]|[@~]?"(\\.|[^"\\])*"|'[^']*'|\[[^\]]*\]|\{[^}]*\}|[^\s()]+`)

// readExpr reads the notation of testdata/expressions.txt.
func readExpr(text string) *Expr {
	stack := []*Expr{{}}
	tokens := exprTokens.FindAllString(text, -1)
	for i := 0; i < len(tokens); i++ {
		top := stack[len(stack)-1]
		switch token := tokens[i]; token {
		case "(":
			i++
			e := &Expr{Op: strings.ReplaceAll(tokens[i], "-", " "), Text: tokens[i], At: i}
			if tokens[i] == "-" {
				e.Op = "-"
			}
			top.Args, stack = append(top.Args, e), append(stack, e)
		case ")":
			stack = stack[:len(stack)-1]
		default:
			top.Args = append(top.Args, &Expr{Op: OpConstant, Value: readLeaf(token), Text: token, At: i})
		}
	}
	return stack[0].Args[0]
}

func readLeaf(token string) (v Value) {
	switch text := []byte(token); {
	case text[0] == '\'':
		v = StringValue(text[1 : len(text)-1])
	case text[0] == '@':
		v, _ = parseTime(unquoted(text[1:]))
	case text[0] == '~':
		v, _ = parseIntervalText(unquoted(text[1:]))
	default:
		if v = scalarValue(text); v.isNumber() && strings.Contains(token, "e") {
			v = FloatValue(v.Float())
		}
	}
	return v
}

// exprRun is an expression with its row.
type exprRun struct {
	*calculator
	e       *Expr
	counted []string
}

// newExprRun moves the constants that isField picks into a row, except those in single quotes.
func newExprRun(e *Expr, isField func(n int) bool) *exprRun {
	var row []Value
	n := 0
	e.Walk(func(leaf *Expr) {
		if leaf.Op == "cast" && len(leaf.Args) > 2 {
			for _, arg := range leaf.Args[2:] {
				arg.Text = "'" // precision and scale are always constants
			}
		}
		if leaf.Op == OpConstant && !strings.HasPrefix(leaf.Text, "'") {
			n++
			if isField(n) {
				row = append(row, leaf.Value)
				leaf.Op = OpField
				leaf.Index = len(row) - 1
				leaf.Value = Value{}
			}
		}
	})
	r := &exprRun{e: e}
	r.calculator = newCalculator(row, func(leaf *Expr) int { return leaf.Index }, func(e *Expr) {
		r.counted = append(r.counted, e.Text)
	})
	return r
}

func everyLeaf(int) bool { return true }

func firstLeaf(n int) bool { return n == 1 }

// outcome is the result as JSON, or "unusable", or the error.
func (r *exprRun) outcome() string {
	if err := CheckExpr(r.e); err != nil {
		return "error: " + err.Error()
	}
	text := string(r.value(r.e)().AppendJSON(nil))
	if len(r.counted) > 0 && text == "null" {
		return "unusable"
	}
	return text
}

// Constants take other paths than fields, so each case runs with all, one and none of its values in the row.
func TestExpressions(t *testing.T) {
	table, err := os.ReadFile("testdata/expressions.txt")
	if err != nil {
		t.Fatal(err)
	}
	untested := map[string]bool{}
	for name := range functions {
		untested[name] = true
	}
	delete(untested, OpExclude) // which only a star has: see testdata/blocks.txt
	for line := range strings.Lines(string(table)) {
		text, want, isCase := strings.Cut(strings.TrimSpace(line), " => ")
		if !isCase || text[0] == '#' {
			continue
		}
		for i, isField := range []func(int) bool{everyLeaf, firstLeaf, func(int) bool { return false }} {
			r := newExprRun(readExpr(text), isField)
			r.e.Walk(func(e *Expr) { delete(untested, e.Op) })
			got := r.outcome()
			if i > 0 && want == "unusable" && strings.HasPrefix(got, "error") {
				continue // a constant that can never fit
			}
			if got != want {
				t.Errorf("%s (form %d): got %s, want %s", text, i, got, want)
			} else if !strings.HasPrefix(got, "error") {
				r.checkOtherWays(t, text, want)
			}
		}
	}
	if len(untested) > 0 {
		t.Errorf("no case for %v", untested)
	}
}

func (r *exprRun) checkOtherWays(t *testing.T, text, want string) {
	t.Helper()
	v, folded := Fold(r.e)
	if folded != (len(r.values) == 0 && len(r.counted) == 0) || (folded && string(v.AppendJSON(nil)) != want) {
		t.Errorf("%s: Fold gives %s, %v", text, v.AppendJSON(nil), folded)
	}
	r.reset()
	if r.test(r.e)() != (want == "true") {
		t.Errorf("%s: as a test it is not %s", text, want)
	}
}

func TestExpressionErrorsHaveThePlace(t *testing.T) {
	e := readExpr(`(+ 1 (lower (uper 'a')))`)
	if err, ok := errors.AsType[*ExprError](CheckExpr(e)); !ok || err.At != e.Args[1].Args[0].At {
		t.Errorf("got %#v", err)
	}
	for _, text := range []string{`(> 0 '2024-13-01')`, `(- 0 3600)`} {
		e = readExpr(text)
		e.Args[0] = &Expr{Op: OpMeta, Name: MetaTime}
		if err, ok := errors.AsType[*ExprError](CheckExpr(e)); !ok || err.At != e.Args[1].At {
			t.Errorf("%s of _time: got %#v", text, err)
		}
	}
}

func TestWhatIsCountedAsUnusable(t *testing.T) {
	for text, want := range map[string]string{
		`(> "x" '5')`:                 `[]`,
		`(> true '5')`:                `[true]`,
		`(> "x" 5)`:                   `[>]`,
		`(in true '1' '2' '3')`:       `[true]`,
		`(abs (+ 1 (* "x" 2)))`:       `["x"]`,
		`(left "x" true)`:             `[true]`,
		`(sqrt -1)`:                   `[sqrt]`,
		`(/ 1 0)`:                     `[]`,
		`(or true (sqrt -1))`:         `[]`,
		`(case false (ln 0) 1)`:       `[]`,
		`(coalesce (ln 0) 1 (ln -1))`: `[ln]`,
	} {
		r := newExprRun(readExpr(text), everyLeaf)
		r.outcome()
		if fmt.Sprint(r.counted) != want {
			t.Errorf("%s: counted %v, want %s", text, r.counted, want)
		}
	}
}

// usualExpressions have their first value in the row.
var usualExpressions = []string{
	`(> 17 5)`, `(> 19.99 5)`, `(= 19.99 19.99)`, `(= "Berlin" 'Bergen')`,
	`(in 7 1 3 5 7 9)`, `(in "OR" 'ID' 'CA' 'OR')`,
	`(like "shop/orders/17" 'shop/%')`, `(like "shop/orders/17" '%orders%')`, `(ilike "shop/orders" '%ORD_rs')`,
	`(= (% 246 123) 0)`, `(> (* 1234 0.908) 1000)`, `(> (* 19.99 3) 10)`, `(> (round 19.995 2) 10)`,
	`(> (* 123456789012 0.908) 1000)`, `(> "2024-03-10T08:00:00Z" '2024-03-01')`, `(>= (hour 1710057600000) 8)`,
	`(= (lower "Berlin") 'berlin')`, `(= (|| 17 'x') '17x')`, `(> (cast "17" 'integer') 5)`, `(> (ln 17) 2)`,
	`(is-null (date_trunc 'hour' @"2024-03-10 08:10"))`, `(list_contains ["a","b"] 'b')`,
	`(= (member {"a":1,"b":"x\n"} 'b') 'x')`, `(= (json_extract_string "{\"a\":[1,2]}" '$.a[1]') '2')`,
	`(is-null (json_object 'a' 19.99 'b' (list_value "x" [1])))`, `(any "b" (string_split 'a,b' ','))`,
}

func TestUsualExpressionsDoNotAllocate(t *testing.T) {
	for _, text := range usualExpressions {
		r := newExprRun(readExpr(text), firstLeaf)
		holds := r.test(r.e)
		row := func() {
			r.reset()
			holds()
		}
		if n := testing.AllocsPerRun(20, row); n > 0 || len(r.counted) > 0 {
			t.Errorf("%s: %v allocations, unusable %v", text, n, r.counted)
		}
	}
}

func BenchmarkExpression(b *testing.B) {
	for _, text := range usualExpressions {
		b.Run(text, func(b *testing.B) {
			r := newExprRun(readExpr(text), firstLeaf)
			holds := r.test(r.e)
			for b.Loop() {
				r.reset()
				holds()
			}
		})
	}
}
