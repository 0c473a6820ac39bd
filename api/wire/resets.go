package wire

import (
	"encoding/json"

	"ayder/broker/problem"
)

// AppendResets appends resets to a JSON object that has a member already. Without any it appends nothing.
func AppendResets(b []byte, resets []problem.Reset) []byte {
	if len(resets) == 0 {
		return b
	}
	list, _ := json.Marshal(resets) // They have only texts and numbers.
	return append(append(b, `,"resets":`...), list...)
}
