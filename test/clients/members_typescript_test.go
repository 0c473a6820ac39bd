package clients

import "testing"

func init() {
	memberLanguages["typescript"] = memberPrograms{
		misbehave: func(t *testing.T, name, server, topic string) *program {
			return start(t, nil, "node", "misbehave.mjs", name, server, topic)
		},
		example: func(_ *testing.T, name string) []string { return []string{"node", name + ".mjs"} },
	}
}
