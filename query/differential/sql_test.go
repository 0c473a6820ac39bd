//go:build linux && !race

package differential

// Random SQL statements give the same rows as in SQLite and DuckDB, and the same as pipelines as they do as queries.
//
// AYDER_SQL_STATEMENTS is how many statements each test runs, from the seed AYDER_SQL_SEED on. A seed is the same
// statement over the same messages in every test.

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"ayder/query"
	"ayder/test/testkit"
)

const (
	statementsPerDataset = 100
	usesMin              = 3 // statements with rows, for each form and clause
	failuresShown        = 10
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // little memory is live here, so the default collects all the time
	m.Run()
}

// statementCount chooses among those of the steps sqlite, duckdb and long.
func statementCount(regular, extra, long uint64) uint64 {
	if testkit.All() {
		return testkit.BriefOrLong(extra, long)
	}
	return regular
}

// refusedText has the errors for a field of text: ranks of numerals or of dates, and a CAST that fails for all its
// values.
var refusedText = regexp.MustCompile(`has numbers in quotes|ranked by its bytes|is usable: .* cannot be converted`)

// contradictsBounds tells the refusal of a join whose random condition happens to be one more bound of its interval.
func (s *statement) contradictsBounds(problem string) bool {
	return strings.Contains(problem, "the interval of this join is empty") &&
		slices.Contains(s.used, "further join condition")
}

// trial is a run of statements.
type trial struct {
	count        uint64
	onlyPortable bool     // every other dataset is not
	wanted       []string // the forms and clauses that it must use
	load         func(*dataset)
	unload       func()                                      // after the last statement of a dataset; may be nil
	check        func(*statement) (rows int, problem string) // rows is negative if the statement is left out

	checked, withRows, rows int
	refused                 int            // see refusedText and contradictsBounds
	uses                    map[string]int // of statements with rows
}

func (r *trial) run(t *testing.T) {
	var data *dataset
	failures := 0
	r.uses = map[string]int{}
	count := setting(t, "AYDER_SQL_STATEMENTS", r.count)
	for seed, made := setting(t, "AYDER_SQL_SEED", 0), uint64(0); made < count || r.goesOn(made); seed++ {
		number := seed / statementsPerDataset
		if r.onlyPortable && number%2 == 1 {
			continue
		}
		if data == nil || seed%statementsPerDataset == 0 {
			r.endDataset(data)
			data = newDataset(rand.New(rand.NewPCG(number, 1)), number%2 == 0)
			r.load(data)
		}
		made++
		s := newStatement(seed, data)
		if made > count && !slices.ContainsFunc(s.used, r.lacks) {
			continue
		}
		rows, problem := r.check(s)
		if refusedText.MatchString(problem) || s.contradictsBounds(problem) {
			rows, problem = -1, ""
			r.refused++
		}
		if problem != "" {
			t.Error(s.failure(problem))
			failures++
			if failures == failuresShown {
				t.FailNow()
			}
		}
		r.note(s, rows)
	}
	r.endDataset(data)
	t.Logf("%d statements, of which %d have %d rows; %d more are refused", r.checked, r.withRows, r.rows, r.refused)
	if r.isWhole() && r.refused > 3+r.checked/50 {
		t.Error("too many are refused")
	}
	if r.isWhole() && r.withRows < r.checked/2 {
		t.Error("most statements have no rows")
	}
	for _, name := range r.wanted {
		if r.isWhole() && r.lacks(name) {
			t.Errorf("only %d statements with rows use %s", r.uses[name], name)
		}
	}
}

func (r *trial) lacks(name string) bool {
	return r.uses[name] < usesMin && slices.Contains(r.wanted, name)
}

// goesOn lets a trial look for what it lacks among further statements. Making one costs much less than running it.
func (r *trial) goesOn(made uint64) bool {
	return r.isWhole() && made < 3*r.count && slices.ContainsFunc(r.wanted, r.lacks)
}

func (r *trial) endDataset(d *dataset) {
	if d != nil && r.unload != nil {
		r.unload()
	}
}

// failure says how to repeat it.
func (s *statement) failure(problem string) string {
	return fmt.Sprintf("AYDER_SQL_SEED=%d AYDER_SQL_STATEMENTS=1\n%s\nparams %s\n%s",
		s.seed, s.texts[ayder], s.params, problem)
}

func (r *trial) note(s *statement, rows int) {
	if rows >= 0 {
		r.checked++
	}
	if rows > 0 {
		r.withRows++
		r.rows += rows
		for _, name := range slices.Compact(slices.Sorted(slices.Values(s.used))) {
			r.uses[name]++
		}
	}
}

// isWhole is false if somebody has chosen the statements.
func (r *trial) isWhole() bool {
	return os.Getenv("AYDER_SQL_SEED")+os.Getenv("AYDER_SQL_STATEMENTS") == ""
}

var clauses = []string{
	"*", "parameter", "DISTINCT", "_topic", "_partition", "_offset", "_key", "_time", "range of a message column",
	"INNER JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "computed join key", "further join condition",
	"join bounds as comparisons", "JOIN TABLE", "LEFT JOIN TABLE", "further lookup condition",
	"GROUP BY expression", "GROUP BY ordinal", "GROUP BY alias", "HAVING", "HAVING alias", "approx_quantile",
	"TUMBLE", "HOP", "SESSION", "window before 1970",
	"ORDER BY", "ORDER BY what is not shown", "LIMIT", "OFFSET", "WITH TIES", "PER WINDOW",
}

// blockClauses are the kinds of tables and of OVER, and how they follow each other.
var blockClauses = []string{
	"subquery", "WITH", "WITH used twice", "nested subquery", "* in a subquery", "groups in a subquery",
	"PER WINDOW in a subquery", "message column of a subquery", "EXCLUDE", "EXCLUDE in a subquery", "object.*",
	"header()", "headers()", "items[-1]", "lines[-1].qty",
	"UNION ALL", "UNION ALL of *", "UNION ALL as the statement",
	"INNER JOIN number 2", "LEFT JOIN number 2", "RIGHT JOIN number 2", "FULL JOIN number 2",
	"INNER JOIN number 3", "outer JOIN number 3", "join of windows",
	"join after a union", "join after a window", "join after OVER",
	"window after a join", "window after several joins", "window after a union", "window after a window",
	"window after OVER",
	"row_number", "rank", "dense_rank", "lag", "lag with a default", "WINDOW", "several kinds of OVER",
	"deduplication in WHERE", "deduplication by arrival", "OVER with ties in the order of reading",
	"OVER after its own window", "OVER after a join", "OVER after several joins", "OVER after a union",
	"OVER after a window", "OVER after OVER",
}

// unportableClauses are more of those, which SQLite lacks.
var unportableClauses = []string{
	", UNNEST", "CROSS JOIN UNNEST", "CROSS JOIN LATERAL UNNEST", "JOIN UNNEST", "LEFT JOIN UNNEST",
	"UNNEST with a condition", "WITH ORDINALITY", "UNNEST whose alias is the element", "UNNEST twice",
	"UNNEST of an element's array", "UNNEST of a lookup's array", "UNNEST after a join", "UNNEST after SELECT",
	"join after UNNEST", "lookup by an element", "window after an element's time", "join after an element's time",
	"OVER after an element's time", "names of a subquery's columns", "TUMBLE in a zone", "TUMBLE of months",
	"QUALIFY", "deduplication in QUALIFY", "deduplication by an alias",
}

// queryClauses can be in no pipeline.
var queryClauses = []string{
	"GROUP BY ALL", "LIMIT without ORDER BY", "DISTINCT in a subquery", "LIMIT in a subquery", "ORDER BY of a union",
	"lead", "lead with a default", "OVER after groups",
}

var pipelineClauses = slices.Concat(clauses, blockClauses, unportableClauses, frameNames(runningFrames))

func formNames(onlyPortable bool) (names []string) {
	for _, f := range slices.Concat(scalarForms, conversionForms, aggregateForms) {
		if f.lite != unsaid || !onlyPortable {
			names = append(names, f.ours)
		}
	}
	return names
}

func frameNames(frames []string) (names []string) {
	for _, frame := range frames {
		names = append(names, "frame"+frame)
	}
	return names
}

// tooLarge is an error of an engine whose integers and decimals have a fixed width.
var tooLarge = regexp.MustCompile(`(?i)overflow|out of range|Needed scale|Could not cast value`)

func compareWith(t *testing.T, other engine, r trial) {
	var data *dataset
	overflows := 0
	r.wanted = queryNames(r.onlyPortable)
	r.load = func(d *dataset) {
		data = d
		other.load(t, d)
	}
	r.check = func(s *statement) (int, string) {
		lines, _, err := data.query(s.texts[ayder], s.params)
		if err != nil {
			return 0, err.Error()
		}
		want, err := other.run(s)
		if err != nil && tooLarge.MatchString(err.Error()) {
			overflows++
			return -1, ""
		} else if err != nil {
			return 0, "the other engine: " + err.Error()
		}
		return len(lines), s.difference(s.readRows(lines), want)
	}
	r.run(t)
	t.Logf("the other engine overflows in %d more", overflows)
	if overflows > 1+r.checked/100 {
		t.Error("that is too many")
	}
}

func queryNames(onlyPortable bool) []string {
	names := slices.Concat(clauses, blockClauses, queryClauses, frameNames(runningFrames), frameNames(wholeFrames))
	if !onlyPortable {
		names = append(names, unportableClauses...)
		for _, f := range aggregateForms {
			if canRun(f, false) {
				names = append(names, markOver(f.ours))
			}
		}
	}
	return append(names, formNames(onlyPortable)...)
}

func TestStatementsAreThoseOfSQLite(t *testing.T) {
	t.Parallel()
	count := testkit.BriefOrLong[uint64](1200, 30_000)
	compareWith(t, sqliteEngine{openSQLite(t)}, trial{count: count, onlyPortable: true})
}

func TestStatementsAreThoseOfDuckDB(t *testing.T) {
	t.Parallel()
	compareWith(t, startDuckDB(t), trial{count: testkit.BriefOrLong[uint64](3000, 30_000)})
}

func TestEveryFunctionHasAForm(t *testing.T) {
	var all string
	for _, f := range slices.Concat(scalarForms, conversionForms) {
		all += " " + strings.ToLower(f.ours)
	}
	for _, name := range query.FunctionNames() {
		// No other engine has the same clock, or base64_decimal.
		if name != "now" && name != "base64_decimal" && !regexp.MustCompile(`\b`+name+`\(`).MatchString(all) {
			t.Errorf("no form calls %s", name)
		}
	}
}

// endsPipeline tells the refusal of an upper bound.
func endsPipeline(err error) bool { return strings.Contains(err.Error(), "an upper bound on _") }

func TestPipelinesAreTheirQueries(t *testing.T) {
	t.Parallel()
	var data *dataset
	var saves, pauses int
	r := trial{count: statementCount(1400, 4000, 30_000), load: func(d *dataset) { data = d }}
	r.check = func(s *statement) (int, string) {
		if problem := s.goLive(data); problem != "" {
			return -1, problem
		}
		if s.asPipeline == "" {
			p, err := data.compile("CREATE PIPELINE p INTO p AS "+s.texts[ayder], s.params)
			if err == nil {
				_, err = p.Operator(p.tables)
			}
			if err == nil && s.refusal && !p.plan.Live {
				return -1, "it would have to update rows, but is accepted as a pipeline"
			}
			return -1, ""
		}
		p, err := data.compile(s.createPipeline("p"), s.params)
		if err != nil && endsPipeline(err) {
			return -1, ""
		} else if err != nil {
			return 0, "as a pipeline: " + err.Error()
		}
		run := stream{program: p, rng: rand.New(rand.NewPCG(uint64(len(s.asPipeline)), 3))}
		if err := run.run(); err != nil {
			return 0, "as a pipeline: " + err.Error()
		}
		saves, pauses = saves+run.saves, pauses+run.pauses
		want, _, err := data.query(s.perWindows, s.params)
		if err != nil {
			return 0, fmt.Sprintf("%s: %v", s.perWindows, err)
		}
		return len(want), s.ofPipeline().difference(s.readRows(run.lines), s.readRows(want))
	}
	r.wanted = slices.Concat(pipelineClauses, liveClauses)
	if testkit.All() {
		r.wanted = slices.Concat(r.wanted, formNames(false))
	}
	r.run(t)
	t.Logf("%d saves and %d pauses", saves, pauses)
	if r.isWhole() && min(saves, pauses) < r.checked {
		t.Error("that is too few")
	}
}
