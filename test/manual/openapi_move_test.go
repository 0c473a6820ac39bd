package manual

func (d *documentTest) moves() {
	const move, settings = "/broker/topics/moved/move", `"settings":{"partitions":1,"own_retention":[{}]}`
	const positions = `"partition":0,"offsets":[{"group":"g","offset":0}],"writers":[{"name":"w","position":"1"}]`
	for _, call := range []documentCall{
		{200, "POST", move, `{"step":"create","from":"s-1",` + settings + `}`, ""},
		{409, "POST", move, `{"step":"close","from":"s-1","to":"elsewhere"}`, ""},
		{200, "POST", move, `{"step":"adopt","from":"s-1",` + positions + `}`, ""},
		{400, "POST", move, `{"step":"queue","from":"s-1","queue":"no name"}`, ""},
		{409, "POST", "/broker/topics/moved/produce", "early", ""},
		{200, "GET", "/broker/topics/moved", "", ""},
		{200, "GET", "/broker/topics", "", ""},
		{200, "POST", move, `{"step":"finish","from":"s-1","source":{"site":"s"},"shifts":[1],` + settings + `}`, ""},
		{200, "POST", "/broker/topics/moved/produce", "job", ""},
		{201, "PUT", "/broker/queues/moved/q", `{}`, ""},
		{200, "GET", move, "", ""},
		{200, "GET", move + "?partition=0", "", ""},
		{200, "POST", move, `{"step":"reopen"}`, ""},
	} {
		d.call(call)
	}
}
