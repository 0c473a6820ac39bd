package api

import "testing"

func TestDispatchIsSetByItsName(t *testing.T) {
	f := newFixture(t, "auto")
	f.queueFixture(1, "")
	f.answersWith("GET "+queuePath, 200, `"dispatch":"batched"`)
	for _, name := range []string{"priority", "batched", "fair"} {
		setting := `"dispatch":"` + name + `"`
		f.answersWith("PUT "+queuePath+" {"+setting+"}", 200, setting)
		f.answersWith("GET /broker/queues", 200, setting)
	}
	for _, bad := range []string{`"urgent"`, `"Fair"`, `""`, "1", "7", "true", "{}"} {
		f.answersWith("PUT "+queuePath+` {"dispatch":`+bad+"}", 400, `"dispatch must be batched, priority or fair`)
	}
	f.answersWith("PUT "+queuePath+` {"dispatch":null,"max_attempts":2}`, 200, `"dispatch":"fair"`)
}
