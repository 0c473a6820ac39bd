package clients

import "testing"

func init() {
	for _, language := range []string{"python", "asyncio"} {
		producerPrograms[language] = func(t *testing.T, servers, topic, mode string) *program {
			needProject(t)
			return start(t, nil, python, "producing.py", language, servers, topic, mode)
		}
	}
}
