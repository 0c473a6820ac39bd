package query

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"ayder/internal/typo"
)

// CheckExpr finds what is wrong with an expression whatever the messages are. The error is an *ExprError. Arguments
// that must be constants, such as regular expressions, have to be folded already.
func CheckExpr(e *Expr) error {
	if e.IsLeaf() {
		return nil
	}
	f := functions[e.Op]
	if f == nil {
		return unknownFunction(e)
	}
	if err := f.checkCount(e); err != nil {
		return err
	}
	for i, arg := range e.Args {
		if err := CheckExpr(arg); err != nil {
			return err
		}
		if _, fits := convertConstant(arg.Value, f.typeOf(i)); !fits {
			return exprError(arg, "%s needs %s, not %s", shownOp(e), argumentTypes[f.typeOf(i)], shownConstant(arg))
		}
	}
	if f.prepare == nil {
		return nil
	}
	_, err := f.prepare(e)
	return err
}

func exprError(e *Expr, format string, args ...any) error {
	return &ExprError{At: e.At, Message: fmt.Sprintf(format, args...)}
}

func unknownFunction(e *Expr) error {
	if near := typo.Nearest(e.Op, FunctionNames()); near != "" {
		return exprError(e, "unknown function %s; did you mean %s?", e.Op, near)
	}
	return exprError(e, "unknown function %s", e.Op)
}

// constantText is the i-th argument, which must be a text constant if it is given.
func constantText(e *Expr, i int, what string) (string, error) {
	if i >= len(e.Args) {
		return "", nil
	}
	if arg := e.Args[i]; arg.Value.kind != String {
		return "", exprError(arg, "the %s of %s must be a text constant", what, e.Op)
	}
	return string(e.Args[i].Value.text), nil
}

// namedBy looks up the i-th argument in a table of names in lower case.
func namedBy[T any](e *Expr, i int, what string, table map[string]T) (T, error) {
	name, err := constantText(e, i, what)
	found, ok := table[strings.ToLower(name)]
	if err != nil || ok {
		return found, err
	}
	hint := ""
	if near := typo.Nearest(name[:min(len(name), 60)], slices.Sorted(maps.Keys(table))); near != "" {
		hint = "; did you mean " + near + "?"
	}
	return found, exprError(e.Args[i], "%s does not support the %s %s%s", e.Op, what, shownConstant(e.Args[i]), hint)
}

func shownOp(e *Expr) string {
	if e.Op == "neg" {
		return "-"
	}
	return e.Op
}

func shownConstant(e *Expr) string {
	if e.Value.kind == String {
		return fmt.Sprintf("'%.60s'", e.Value.text)
	}
	return fmt.Sprintf("%.60s", appendAsText(nil, &e.Value))
}

// typeOf is the letter of the i-th argument.
func (f *function) typeOf(i int) byte {
	letters := strings.Replace(strings.TrimSuffix(f.takes, "..."), "|", "", 1)
	return letters[min(i, len(letters)-1)]
}

// arity is how many arguments f takes.
func (f *function) arity() (fewest, most int) {
	letters, repeats := strings.CutSuffix(f.takes, "...")
	required, optional, _ := strings.Cut(letters, "|")
	if repeats {
		return len(required), math.MaxInt
	}
	return len(required), len(required) + len(optional)
}

func (f *function) checkCount(e *Expr) error {
	fewest, most := f.arity()
	want := fmt.Sprint(fewest)
	switch n := len(e.Args); {
	case e.Op == "case" && n%2 == 0:
		return exprError(e, "case needs an odd number of arguments")
	case n >= fewest && n <= most:
		return nil
	case most == math.MaxInt:
		want = "at least " + want
	case most > fewest:
		want += fmt.Sprintf(" to %d", most)
	}
	noun := "arguments"
	if strings.HasSuffix(want, "1") {
		noun = "argument"
	}
	return exprError(e, "%s takes %s %s, not %d", shownOp(e), want, noun, len(e.Args))
}
