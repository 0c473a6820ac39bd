package sql

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ayder/query"
)

const testNowMs = 1_700_000_000_000 // 2023-11-14T22:13:20Z

func parse(text string, params ...string) (*Statement, error) {
	var raw []json.RawMessage
	for _, p := range params {
		raw = append(raw, json.RawMessage(p))
	}
	return Parse(text, raw, testNowMs)
}

func mustParse(t *testing.T, text string, params ...string) *Statement {
	t.Helper()
	s, err := parse(text, params...)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

// show writes an expression as op(arguments). A column has its table's number, unless that is 0.
func show(e *query.Expr) string {
	switch e.Op {
	case query.OpConstant:
		return strings.ReplaceAll(string(e.Value.AppendJSON(nil)), `"`, "'")
	case query.OpField, query.OpMeta:
		return strings.TrimPrefix(fmt.Sprint(e.Table, ":", e.Name), "0:")
	case query.OpGroup, query.OpAggregate:
		return fmt.Sprint(e.Op[:2], e.Index)
	case query.OpWindowStart, query.OpWindowEnd:
		return e.Op
	}
	return e.Op + "(" + showAll(e.Args) + ")"
}

func showAll(all []*query.Expr) string {
	var texts []string
	for _, e := range all {
		texts = append(texts, show(e))
	}
	return strings.Join(texts, " ")
}

// outline has the parts of a plan that are not empty.
type outline []string

func (o *outline) add(wanted bool, format string, args ...any) {
	if wanted {
		*o = append(*o, fmt.Sprintf(format, args...))
	}
}

func (o *outline) expr(label string, e *query.Expr) {
	if e != nil {
		o.add(true, "%s %s", label, show(e))
	}
}

func number[T any](o *outline, label string, n *T) {
	if n != nil {
		o.add(true, "%s %v", label, *n)
	}
}

func showPlan(s *query.Select) string {
	var o outline
	for _, c := range s.Columns {
		o.add(true, "%s=%s", c.Name, show(c.Expr))
	}
	if j := s.Join; j != nil {
		o.add(true, "join %d", j.SizeMs)
		for _, side := range j.Sides {
			o.add(true, "keys %s", showAll(side.Keys))
			o.add(side.Outer, "outer")
			o.expr("time", side.Time)
			o.expr("filter", side.Filter)
		}
		o.expr("on", j.On)
	}
	for _, l := range s.Lookups {
		o.expr("lookup "+l.Topic, l.Key)
		o.add(l.Left, "left")
		o.expr("on", l.On)
	}
	o.expr("where", s.Where)
	o.add(s.Grouped, "grouped")
	if w := s.Window; w != nil {
		number(&o, w.Type, w.SizeMs)
		number(&o, w.Type, w.GapMs)
		number(&o, "advance", w.AdvanceMs)
	}
	o.expr("by", s.WindowTime)
	for _, g := range s.Groups {
		o.expr("group", g.Expr)
	}
	for _, a := range s.Aggregates {
		o.add(true, "%s(%s)", a.Name, showAll(a.Args))
		o.add(a.Fraction != 0, "fraction %v", a.Fraction)
	}
	o.expr("having", s.Having)
	o.add(s.Distinct, "distinct")
	for _, key := range s.Order {
		o.expr("order", key.Expr)
		o.add(key.Descending, "desc")
		o.add(key.NullsFirst, "nulls first")
	}
	o.add(s.Limit >= 0, "limit %d", s.Limit)
	o.add(s.WithTies, "ties")
	o.add(s.Offset > 0, "offset %d", s.Offset)
	o.add(s.PerWindow, "per window")
	return strings.Join(o, "; ")
}

// checkTable takes a statement, and on the next line what it must give. An empty line may follow.
func checkTable(t *testing.T, table string, give func(text string) (string, error)) {
	t.Helper()
	for pair := range strings.SplitSeq(strings.TrimSpace(table), "\n\n") {
		text, want, _ := strings.Cut(strings.Join(strings.Fields(pair), " "), " ==> ")
		if got, err := give(text); err != nil || got != want {
			t.Errorf("%s\n got %s (%v)\nwant %s", text, got, err, want)
		}
	}
}

func checkPlans(t *testing.T, table string) {
	t.Helper()
	checkTable(t, table, func(text string) (string, error) {
		s, err := parse(text)
		if err != nil {
			return "", err
		}
		return showPlan(s.Select), compiles(s)
	})
}

// compiles checks that the engine takes what the binder has accepted.
func compiles(s *Statement) error {
	if s.Select == nil {
		return nil
	}
	var formats []query.Format
	for range s.Select.Tables() {
		formats = append(formats, query.JSONFormat())
	}
	p, err := s.Select.Compile(formats)
	if err == nil && s.Kind == CreatePipeline {
		_, err = p.Operator(p.NewTables())
	}
	if _, placed := err.(*query.ExprError); placed && len(s.Select.Blocks()) > 1 { // it has no one watermark
		return nil
	}
	return err
}

func TestExpressions(t *testing.T) {
	for text, want := range map[string]string{
		"a OR b AND NOT c = 1":                   "or(a and(b not(=(c 1))))",
		"a AND b AND c":                          "and(a b c)",
		"a - b - c * d // e % f":                 "-(-(a b) %(//(*(c d) e) f))",
		"-a ^ 2 ** b * c":                        "*(pow(pow(neg(a) 2) b) c)",
		"-a::int":                                "neg(cast(a 'int'))",
		"a + 1 || b LIKE c || d":                 "like(||(+(a 1) b) ||(c d))",
		"a = b IS NULL":                          "is null(=(a b))",
		"NOT a IS NOT NULL":                      "not(not(is null(a)))",
		"a IS NULL = b":                          "=(is null(a) b)",
		"a ISNULL OR b NOTNULL OR c NOT NULL":    "or(is null(a) not(is null(b)) not(is null(c)))",
		"a IS NOT DISTINCT FROM b = c":           "not(is distinct from(a =(b c)))",
		"a IS TRUE":                              "not(is distinct from(cast(a 'boolean') true))",
		"a IS NOT FALSE":                         "is distinct from(cast(a 'boolean') false)",
		"a = b IN (1, 2,)":                       "=(a in(b 1 2))",
		"a NOT IN (b, NULL)":                     "not(in(a b null))",
		"a NOT BETWEEN 1 AND b + 1 AND c":        "and(not(and(>=(a 1) <=(a +(b 1)))) c)",
		"a NOT ILIKE 'x!%' ESCAPE '!'":           "not(ilike(a 'x!%' '!'))",
		"a == 1 OR a != -1 OR a<-1":              "or(=(a 1) <>(a -1) <(a -1))",
		"CASE a WHEN 1 THEN b END":               "case(=(a 1) b null)",
		"CASE WHEN a THEN 1 ELSE 2 END":          "case(a 1 2)",
		"CAST(a AS DECIMAL(9, 2))":               "cast(a 'decimal' 9 2)",
		"a::varchar(2)::double precision":        "cast(cast(a 'varchar') 'double')",
		"a::timestamp with time zone":            "cast(a 'timestamptz')",
		"TRY_CAST('x' AS INT)":                   "cast('x' 'int')",
		"TRY_CAST('x' AS TIMESTAMP)":             "null",
		"TRY_CAST('x' AS INTERVAL)":              "null",
		"TRY_CAST('2024-01-31 10:00' AS DATE)":   "'2024-01-31'",
		"date('2024-03-10 23:00')":               "'2024-03-10'",
		"date_add('2024-03-10', INTERVAL 1 DAY)": "'2024-03-11T00:00:00Z'",
		"dayname('2024-03-10')":                  "'Sunday'",
		"monthname('2024-03-10')":                "'March'",
		"EXTRACT(HOUR FROM at)":                  "date_part('hour' at)",
		"TRIM(LEADING 'x' FROM a)":               "ltrim(a 'x')",
		"trim(FROM a) || trim(a, 'x')":           "||(trim(a) trim(a 'x'))",
		"SUBSTRING(a FROM 2 FOR 3)":              "substring(a 2 3)",
		"substring(a FOR 3)":                     "substring(a 1 3)",
		"POSITION('x' IN a)":                     "strpos(a 'x')",
		"LEFT(a, 1 + 1)":                         "left(a 2)",
		"1_000 + .5 + 007 + 1.":                  "1008.5",
		"-9223372036854775808":                   "-9223372036854775808",
		"0.1 + 0.2":                              "0.3",
		"1e-1 + 2e-1":                            "0.30000000000000004",
		"'it''s'":                                "'it's'",
		"TIMESTAMP '2024-01-31 10:00:00'":        "'2024-01-31T10:00:00Z'",
		"now() - INTERVAL 20 SECONDS":            "'2023-11-14T22:13:00Z'",
		"current_date":                           "'2023-11-14'",
		"INTERVAL '1 hour 30 minutes'":           "'5400s'",
		"INTERVAL '1.5' HOUR":                    "'3600s'",
		"INTERVAL 1.5 SECOND = INTERVAL '1.5 s'": "true",
		"INTERVAL (a) DAY":                       "*('86400s' trunc(cast(a 'double')))",
		"t.a.b[2].c['d']":                        "a.b.1.c.d",
		`"log.level" || "a""b"`:                  `||(log\.level a"b)`,
		"T.a":                                    "T.a",
		"t":                                      "t",
		"a.order.from || order.id":               "||(a.order.from order.id)",
		"größe /* a /* nested */ comment */":     "größe",
	} {
		if got := show(mustParse(t, "SELECT "+text+" FROM t").Select.Columns[0].Expr); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestFewWordsAreReserved(t *testing.T) {
	for word := range strings.FieldsSeq(`user at value key time timestamp date count interval left right window session
		table first last rows filter start year day text index to by desc pipeline create values top per cast set`) {
		text := strings.ReplaceAll("SELECT #, max(#) AS # FROM t WHERE # > 1 GROUP BY # ORDER BY t.# DESC", "#", word)
		want := strings.ReplaceAll("$=#g0; $_1=#a0; where >($ 1); grouped; group $; max($); order #g0; desc", "$", word)
		if got := showPlan(mustParse(t, text).Select); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestColumns(t *testing.T) {
	checkPlans(t, `
		select a, b.a, c AS a, d e, a  +/* sum */1, f[1], from t ==> a=a; a_1=b.a; a_2=c; e=d; a + 1=+(a 1); f[1]=f.0

		SELECT *, O._key FROM orders o; ==> =*; _key=_key

		SELECT devices.a.temp, "devices.a".* FROM devices.a ==> temp=temp; =*

		SELECT DISTINCT a, b + 1 AS c FROM t ORDER BY -c
		==> a=#g0; c=#g1; grouped; group a; group +(b 1); order neg(#g1)

		SELECT DISTINCT count(*) AS n FROM t GROUP BY a ==> n=#a0; grouped; group a; count(); distinct

		SELECT a, b FROM t ORDER BY ALL DESC NULLS FIRST LIMIT ALL
		==> a=a; b=b; order a; desc; nulls first; order b; desc; nulls first

		SELECT a, * FROM t ORDER BY 1 ASC NULLS LAST OFFSET 2 ROWS FETCH FIRST 3 ROWS WITH TIES
		==> a=a; =*; order a; limit 3; ties; offset 2

		SELECT a FROM t FETCH NEXT ROW ONLY ==> a=a; limit 1

		SELECT a FROM t LIMIT 0 OFFSET 1 + 1 ==> a=a; limit 0; offset 2`)
}

func TestGrouping(t *testing.T) {
	checkPlans(t, `
		SELECT user.country, sum(price * quantity) AS total FROM orders GROUP BY 1 ORDER BY total DESC LIMIT 5
		==> country=#g0; total=#a0; grouped; group user.country; sum(*(price quantity)); order #a0; desc; limit 5

		SELECT (A + 1) * 2 x, count(1) y, COUNT() z FROM t GROUP BY t.A + 1, A+1 HAVING count(*) > 1
		==> x=*(#g0 2); y=#a0; z=#a0; grouped; group +(A 1); count(); having >(#a0 1)

		SELECT a, 1 AS one, mean(b) m FROM t GROUP BY ALL ==> a=#g0; one=1; m=#a0; grouped; group a; avg(b)

		SELECT 1 AS one FROM t GROUP BY ALL ==> one=1

		SELECT 1 AS one FROM t GROUP BY 1 ==> one=1; grouped; group 1

		SELECT 1 AS one FROM t HAVING true ==> one=1; grouped; having true

		SELECT count(DISTINCT a) p, max_by(a, b) q, argmin(a, b) r, approx_quantile(a, 0.9) s, min(DISTINCT a) u FROM t
		==> p=#a0; q=#a1; r=#a2; s=#a3; u=#a4; grouped;
		count_distinct(a); arg_max(a b); arg_min(a b); approx_quantile(a); fraction 0.9; min(a)

		SELECT count(*) FILTER (WHERE c) p, arg_max(a, b) FILTER (c) q, count_if(c) r FROM t
		==> p=#a0; q=#a1; r=#a2; grouped; count(case(c 1 null)); arg_max(a case(c b null)); sum(case(c 1 not(c) 0 null))

		SELECT window_end AS at, count(*) n FROM t GROUP BY TUMBLE(at, INTERVAL 1 MINUTE), window_start, 1
		==> at=#window_end; n=#a0; grouped; tumbling 60000; by at; count()

		SELECT a, WINDOW_START s FROM t GROUP BY ALL, hop(_time, '1 second', INTERVAL '1 minute')
		ORDER BY a LIMIT 1 WITH TIES PER WINDOW OFFSET 1
		==> a=#g0; s=#window_start; grouped; hopping 60000; advance 1000; group a;
		order #g0; limit 1; ties; offset 1; per window

		SELECT window_end, max(window_end) m FROM t GROUP BY SESSION(window_end, INTERVAL 5 SECONDS)
		==> window_end=#window_end; m=#a0; grouped; session 5000; by window_end; max(window_end)

		SELECT window_end FROM t ==> window_end=window_end`)
}

// Each of these has DuckDB's meaning, in a table with the columns that the statement shows.
func TestAliasOrColumn(t *testing.T) {
	checkPlans(t, `
		SELECT -a AS a FROM t WHERE a > 0 ORDER BY a, a + 0 ==> a=neg(a); where >(a 0); order neg(a); order +(a 0)

		SELECT -a AS z FROM t ORDER BY Z + 0 ==> z=neg(a); order +(neg(a) 0)

		SELECT a z, b z FROM t ORDER BY z ==> z=a; z_1=b; order b

		SELECT a % 2 AS a FROM t GROUP BY a HAVING a > 1 ==> a=%(#g0 2); grouped; group a; having >(#g0 1)

		SELECT a % 2 AS z FROM t GROUP BY z HAVING z > 0 ==> z=#g0; grouped; group %(a 2); having >(#g0 0)

		SELECT sum(a) AS a, max(a) m FROM t WHERE a > 0 HAVING a > 3 AND min(a) > 1
		==> a=#a0; m=#a1; where >(a 0); grouped; sum(a); max(a); min(a); having and(>(#a0 3) >(#a2 1))

		SELECT sum(a) AS z, z + 1 AS y FROM t ==> z=#a0; y=+(#a0 1); grouped; sum(a)

		SELECT a AS z FROM t WHERE z > 0 AND t.z < 9 ==> z=a; where and(>(z 0) <(z 9))

		SELECT a AS _key FROM t WHERE _key = 'k' ==> _key=a; where =(_key 'k')

		SELECT o.x FROM t GROUP BY x ORDER BY x ==> x=#g0; grouped; group o.x; order #g0

		SELECT o.x FROM t WHERE x > 0 ORDER BY x ==> x=o.x; where >(x 0); order x`)
}

func TestJoins(t *testing.T) {
	checkPlans(t, `
		SELECT * FROM a JOIN b ON b.k = a.k AND b.t BETWEEN a.t - INTERVAL 1 SECOND AND a.t + INTERVAL 5 SECONDS
		==> =*; =1:*; join 5000; keys k; time t; keys 1:k; time 1:t; on and(>=(1:t -(t '1s')) <=(1:t +(t '5s')))

		SELECT b.x FROM a INNER JOIN b ON a.k = b.k AND a.x > 1
		WHERE a._time <= b._time AND INTERVAL 1500 MICROSECONDS + a._time > b._time AND b.x > 2 AND a.j = b.j + 1
		==> x=1:x; join 2; keys k j; filter >(x 1); keys 1:k +(1:j 1); filter >(1:x 2);
		on and(<=(_time 1:_time) >(+('0.0015s' _time) 1:_time))

		SELECT a.x FROM a LEFT OUTER JOIN b ON a.k = b.k AND a.x > 1 AND b.x > 2
		AND a.t - b.t BETWEEN INTERVAL 2 SECONDS AND INTERVAL 3 SECONDS WHERE a.y > 3 AND b.y IS NULL AND a.z = b.z
		==> x=x; join 3000; keys k; outer; time t; filter >(y 3); keys 1:k; time 1:t; filter >(1:x 2);
		on and(>(x 1) >=(-(t 1:t) '2s') <=(-(t 1:t) '3s')); where and(is null(1:y) =(z 1:z))

		SELECT a.x FROM a FULL JOIN b ON a.k = b.k AND b.x > 2 AND a.p < b.p
		AND a.t BETWEEN b.t AND b.t + INTERVAL 1 SECOND WHERE a.y > 3
		==> x=x; join 1000; keys k; outer; time t; keys 1:k; outer; time 1:t;
		on and(>(1:x 2) <(p 1:p) >=(t 1:t) <=(t +(1:t '1s'))); where >(y 3)

		SELECT x, m.* FROM r JOIN TABLE l ON device = l._key AND l.on LEFT JOIN TABLE m ON m._key = l.site || id
		WHERE l.max < x
		==> x=x; =2:*; lookup l device; on 1:on; lookup m ||(1:site id); left; where <(1:max x)

		CREATE PIPELINE too_hot INTO alerts AS SELECT r.device, window_end, avg(r.temp) AS temp
		FROM "devices.*" r JOIN TABLE limits l ON l._key = r.device
		GROUP BY r.device, TUMBLE(r.at, INTERVAL '1 minute') HAVING avg(r.temp) > max(l.max_temp)
		==> device=#g0; window_end=#window_end; temp=#a0; lookup limits device; grouped; tumbling 60000; by at;
		group device; avg(temp); max(1:max_temp); having >(#a0 #a1); per window`)
}
