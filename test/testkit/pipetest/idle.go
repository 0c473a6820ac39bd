package pipetest

import "fmt"

// IdleMax is as many pipelines as a server takes.
const IdleMax = 1000

// IdleMessage is what the topics of Idle pipelines get, once each.
const IdleMessage = `{"k":1,"ts":1000}`

const idleCount = `"aggregate":{"group_by":["k"],"measures":[{"op":"count"}]}}`

// idlePipelines wait for each of the things that a pipeline can wait for.
var idlePipelines = []string{
	`"query":{"source":{"topic":"in"},"filter":[{"field":"k","op":"eq","value":1}]}`,
	`"query":{"source":{"topic":"in"},"window":{"size_ms":100},` + idleCount,
	`"query":{"source":{"topic":"in"},"window":{"type":"session","gap_ms":86400000},` + idleCount,
	`"query":{"source":{"topic":"in"},"window":{"size_ms":1000,"ts_field":"ts"},` + idleCount,
	`"query":{"source":{"pattern":"in*"},"window":{"size_ms":86400000,"ts_field":"ts","idle_timeout_ms":1000},` +
		idleCount,
	`"join":{"left":{"topic":"in"},"right":{"topic":"other"},"on":{"left_key":"k","right_key":"ts"},` +
		`"join":{"type":"full"},"window":{"size_ms":86400000}}`,
}

// Idle defines the i-th of many pipelines of all kinds, from the topics "in" and "other" into "rows". Within seconds of
// an IdleMessage they have nothing left to do for hours.
func Idle(i int) string {
	return fmt.Sprintf(`{"name":"p%d","into":"rows",%s}`, i, idlePipelines[i%len(idlePipelines)])
}
