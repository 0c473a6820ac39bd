package sql

import "testing"

func TestNestedExpressions(t *testing.T) {
	for text, want := range map[string]string{
		`(a).b`:               `member(a 'b')`,
		`coalesce(a, b)[i].c`: `member(member(coalesce(a b) i) 'c')`,
		`- (a)[-1]::int`:      `neg(cast(member(a -1) 'int'))`,
		`if(a, b, c).order`:   `member(if(a b c) 'order')`,
	} {
		s := mustParse(t, "SELECT "+text+" FROM t")
		if got := show(s.Select.Columns[0].Expr); got != want || !s.New {
			t.Errorf("%s is %s, want %s; new: %t", text, got, want, s.New)
		}
	}
}
