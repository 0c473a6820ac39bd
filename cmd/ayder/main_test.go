package main

import "testing"

func TestMistypedCommandsGetASuggestion(t *testing.T) {
	for word, want := range map[string]string{
		"topics": "did you mean topic?", "server": "did you mean serve?", "comsume": "did you mean consume?",
		"restroe": "did you mean restore?", "status": "did you mean cluster status?",
		"frobnicate": "ayder --help lists the commands",
	} {
		if got := commandHint(word); got != want {
			t.Errorf("%s: %s, want %s", word, got, want)
		}
	}
}
