package manual

const atomicBody = `{"idempotency_key":"a","ops":[{"produce":{"topic":"import","value":1}},` +
	`{"put":{"namespace":"atomic","key":"k","value":1,"cas":0}},{"check":{"namespace":"atomic","key":"c","cas":0}}]}`

var atomicCalls = []documentCall{
	{200, "POST", "/broker/atomic?idempotency_key=a", atomicBody, ""},
	{200, "POST", "/broker/atomic", atomicBody, ""},
	{409, "POST", "/broker/atomic", `{"ops":[{"delete":{"namespace":"atomic","key":"k","cas":9}}]}`, ""},
	{200, "POST", "/broker/atomic", `{"ops":[{"delete":{"namespace":"atomic","key":"k"}}]}`, ""},
}
