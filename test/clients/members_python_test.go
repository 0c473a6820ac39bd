package clients

import "testing"

func init() {
	example := func(_ *testing.T, name string) []string { return []string{python, name + ".py"} }
	memberLanguages["python"] = memberPrograms{pythonMisbehaviour("python"), example}
	memberLanguages["asyncio"] = memberPrograms{misbehave: pythonMisbehaviour("asyncio")}
}

func pythonMisbehaviour(language string) func(t *testing.T, name, server, topic string) *program {
	return func(t *testing.T, name, server, topic string) *program {
		return start(t, nil, python, "misbehave.py", language, name, server, topic)
	}
}
