package clients

import "testing"

func init() {
	producerPrograms["typescript"] = func(t *testing.T, servers, topic, mode string) *program {
		needProject(t)
		return start(t, nil, "node", "producing.mjs", servers, topic, mode)
	}
}
