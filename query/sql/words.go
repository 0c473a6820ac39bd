package sql

import "strings"

func wordSet(words string) map[string]bool {
	set := make(map[string]bool)
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// reserved words are columns only in quotes, or after a dot.
var reserved = wordSet(`ALL AND AS BETWEEN CASE DISTINCT ELSE END EXCEPT FALSE FETCH FROM GROUP HAVING ILIKE IN
	INTERSECT INTO IS JOIN LIKE LIMIT NOT NULL OFFSET ON OR ORDER SELECT THEN TRUE UNION WHEN WHERE WITH`)

// needAS are further words that are aliases only after AS, because they may go on with what is before them.
var needAS = wordSet(`ANTI ASC ASOF COLLATE CROSS DESC EMIT ESCAPE FOR FULL GLOB INNER ISNULL LATERAL LEFT
	MATCH_RECOGNIZE NATURAL NOTNULL OUTER OVER PIVOT POSITIONAL QUALIFY REGEXP RIGHT RLIKE SEMI SIMILAR TABLESAMPLE
	UNPIVOT USING WINDOW`)

// afterAlias are the keywords of which a mistyped one is read as an alias.
var afterAlias = strings.Fields("FROM WHERE GROUP HAVING ORDER LIMIT OFFSET JOIN LEFT RIGHT INNER FULL ON WITH")

const (
	noSubqueries = "a subquery can be only in FROM or WITH: join it there, or compare each row with an aggregate " +
		"that has OVER"
	noWindowTables = "window table functions are not supported: read the topic itself, and write " +
		"GROUP BY TUMBLE(time, INTERVAL '1 minute')"
	noGroupingSets = "ROLLUP, CUBE and GROUPING SETS are not supported: run one query for each grouping"
	noBits         = "bitwise operators are not supported"
	noRegexp       = "SIMILAR TO, GLOB, REGEXP and ~ are not supported: write LIKE, or regexp_matches(text, pattern)"
	joinForms      = "write JOIN ... ON with a key and a time interval, JOIN TABLE ... ON for a lookup, " +
		"or unnest(list) for its elements"
	noChanges = "a topic's messages are only produced and read. To keep writing the rows of a query to a " +
		"topic, write CREATE PIPELINE name INTO topic AS SELECT ..."
)

// refusals say what is not supported, by the one or two tokens that begin it. They are looked up only where the parser
// cannot go on, so they reserve no word.
var refusals = map[string]string{
	"INTERSECT":       "INTERSECT is not supported: " + joinForms,
	"EXCEPT":          "EXCEPT is not supported: write a LEFT JOIN, and keep the rows whose right side IS NULL",
	"WINDOW":          "WINDOW only names an OVER: for windows in time, write GROUP BY TUMBLE, HOP or SESSION",
	"EMIT":            "EMIT is not supported: for continuous results, write CREATE PIPELINE name INTO topic AS SELECT",
	"CROSS":           "CROSS JOIN is not supported: " + joinForms,
	"NATURAL":         "NATURAL JOIN is not supported: " + joinForms,
	"POSITIONAL":      "POSITIONAL JOIN is not supported: " + joinForms,
	"ASOF":            "ASOF JOIN is not supported: " + joinForms,
	"LATERAL":         "LATERAL is supported only before UNNEST: " + unnestInFrom,
	"SEMI":            "SEMI JOIN is not supported: write a JOIN with SELECT DISTINCT",
	"ANTI":            "ANTI JOIN is not supported: write a LEFT JOIN, and keep the rows whose right side IS NULL",
	"OUTER":           "OUTER needs LEFT, RIGHT or FULL before it",
	"USING":           "USING is not supported: write ON a.key = b.key",
	"USING SAMPLE":    "samples are not supported: write LIMIT, or a condition such as _offset % 100 = 0",
	"TABLESAMPLE":     "samples are not supported: write LIMIT, or a condition such as _offset % 100 = 0",
	"FOR SYSTEM_TIME": "FOR SYSTEM_TIME is not supported: JOIN TABLE looks up the newest row of a compacted topic",
	"FOR UPDATE":      "FOR UPDATE is not supported: a query locks nothing",
	"MATCH_RECOGNIZE": "MATCH_RECOGNIZE is not supported",
	"PIVOT":           "PIVOT is not supported: write an aggregate with FILTER (WHERE ...) for each column",
	"UNPIVOT":         "UNPIVOT is not supported",
	"WITH ROLLUP":     noGroupingSets,
	"WITH CUBE":       noGroupingSets,
	"INTO":            "SELECT INTO is not supported: write CREATE PIPELINE name INTO topic AS SELECT ...",
	"COLLATE":         "COLLATE is not supported: to ignore case, write lower(text) or ILIKE",
	"SIMILAR":         noRegexp,
	"GLOB":            noRegexp,
	"REGEXP":          noRegexp,
	"RLIKE":           noRegexp,
	"~":               noRegexp,
	"!~":              noRegexp,
	"&":               noBits,
	"|":               noBits,
	"<<":              noBits,
	">>":              noBits,
	"&&":              "&& is not supported: write AND",
	"!":               "! is not supported: write NOT",
	"<=>":             "<=> is not supported: write IS NOT DISTINCT FROM",
	"=>":              "=> is not supported: write >= to compare, and arguments without names",
	":=":              ":= is not supported: write = to compare, and arguments without names",
}

// otherStatements say what to do in place of a statement that begins with these one or two words.
var otherStatements = map[string]string{
	"FROM":                "begin with SELECT",
	"VALUES":              "a statement reads a topic",
	"INSERT":              noChanges,
	"UPDATE":              noChanges,
	"DELETE":              noChanges,
	"MERGE":               noChanges,
	"TRUNCATE":            noChanges,
	"COPY":                "ask for the rows of a SELECT as CSV or NDJSON",
	"ALTER":               "change a pipeline with CREATE OR REPLACE PIPELINE",
	"SHOW":                "list topics and pipelines with the command line or the console",
	"DESCRIBE":            "a topic has no declared columns. To see some, write SELECT * FROM topic LIMIT 10",
	"EXPLAIN":             "the stats of a query say how much it has read",
	"SET":                 "a statement has no session",
	"USE":                 "a statement has no session",
	"BEGIN":               "a statement has no session",
	"CREATE TABLE":        "every topic is a table already. To fill one, write CREATE PIPELINE name INTO topic AS ...",
	"CREATE STREAM":       "every topic is a table already. To fill one, write CREATE PIPELINE name INTO topic AS ...",
	"CREATE VIEW":         "write CREATE PIPELINE name INTO topic AS SELECT ...",
	"CREATE MATERIALIZED": "write CREATE PIPELINE name INTO topic AS SELECT ...",
	"DROP TABLE":          "delete a topic with the command line or the console",
	"DROP VIEW":           "write DROP PIPELINE name",
}
