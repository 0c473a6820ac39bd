package manual

const (
	inSession = "idempotency_key=k3v9q0zt7m2xw."
	inSecond  = "idempotency_key=p8w2c5rj1d7hb."
	firstTry  = "Ayder-Session: first"
)

var sessionCalls = []documentCall{
	{200, "POST", "/broker/topics/paid/produce?" + inSession + "1", "12", firstTry},
	{200, "POST", "/broker/topics/paid/produce?" + inSession + "1", "12", "Ayder-Session: retry_ms=800"},
	{200, "POST", "/broker/topics/paid/produce-ndjson?" + inSession + "2", "1\n2", firstTry},
	{200, "POST", "/broker/topics/paid/produce?" + inSecond + "1&after=k3v9q0zt7m2xw.2", "3", firstTry},
	{200, "POST", "/broker/topics/paid/produce-ndjson?" + inSecond + "2&after=k3v9q0zt7m2xw.2", "4", firstTry},
	{200, "POST", "/cloudevents/paid?" + inSession + "3", eventBatch("/s", 1), batchType + "; " + firstTry},
	{200, "POST", "/broker/atomic?" + inSession + "4", `{"ops":[{"produce":{"topic":"paid","value":1}}]}`, firstTry},
	{409, "POST", "/broker/topics/paid/produce?" + inSession + "1", "12", firstTry},
}
