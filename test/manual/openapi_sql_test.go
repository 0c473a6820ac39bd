package manual

var sqlCalls = []documentCall{
	{201, "POST", "/broker/topics", `{"name":"sales","partitions":1}`, ""},
	{200, "POST", "/broker/topics/sales/produce-ndjson", `{"n":1}` + "\n" + `{"n":"x"}` + "\n{}\n", ""},
	{200, "POST", "/broker/topics/sales/produce", "no JSON", ""},
	{200, "POST", "/broker/sql?timeout_ms=30000&consistency=leader", "SELECT sum(n) FROM sales", ""},
	{200, "POST", "/broker/sql?format=json", `{"sql":"SELECT * FROM sales WHERE n = $1","params":[1]}`, ""},
	{200, "POST", "/broker/sql?format=ndjson&partial=true", "SELECT n FROM sales", ""},
	{200, "POST", "/broker/sql?format=spreadsheet", "SELECT none FROM sales", ""},
	{400, "POST", "/broker/sql", "SELECT FROM", ""},
	{201, "POST", "/broker/sql", "CREATE PIPELINE s INTO sold AS SELECT n FROM sales", ""},
	{200, "POST", "/broker/sql", "CREATE OR REPLACE PIPELINE s INTO sold AS SELECT n AS m FROM sales", ""},
	{200, "PUT", "/broker/pipelines/s", `{"into":"sold","sql":"SELECT n + $1 AS m FROM sales","params":[1]}`, ""},
	{200, "GET", "/broker/pipelines/s", "", ""},
	{200, "POST", "/broker/sql", "DROP PIPELINE s", ""},
	{
		201, "POST", "/broker/pipelines",
		`{"sql":"CREATE PIPELINE s INTO sold AS SELECT n + $1 AS m FROM \"unsold.*\"","params":[1]}`, "",
	},
	{200, "GET", "/broker/pipelines/s", "", ""},
	{200, "DELETE", "/broker/pipelines/s", "", ""},
}
