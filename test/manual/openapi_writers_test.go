package manual

var writerCalls = []documentCall{
	{200, "POST", "/broker/topics/import/produce-ndjson?partition=0&writer=w&from=&to=1", `{"n":"1"}`, ""},
	{409, "POST", "/broker/topics/import/produce-ndjson?partition=0&writer=w&to=1", "1", ""},
	{200, "GET", "/broker/topics/import/writers?name=w&prefix=w&partition=0&limit=1&after=a", "", ""},
	{200, "DELETE", "/broker/topics/import/writers?name=w&partition=0", "", ""},
	{400, "POST", "/broker/search", `{"topic":"import","filter":[{"field":"n","op":"eq","value":1}]}`, ""},
	{
		200, "POST", "/broker/search",
		`{"topic":"import","to_offsets":{"0":1},"filter":[{"field":"n","op":"eq","value":1}]}`, "",
	},
}
