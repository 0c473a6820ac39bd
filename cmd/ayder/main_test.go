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

// bench/run.sh builds a missing server without the Makefile, and publishing goes by this mark.
func TestAPlainBuildOfChangedFilesSaysSo(t *testing.T) {
	for want, settings := range map[string]map[string]string{
		"abc":              {"vcs.revision": "abc", "vcs.modified": "false"},
		"abc-dirty":        {"vcs.revision": "abc", "vcs.modified": "true"},
		"unknown revision": {"vcs.modified": "true"},
	} {
		if got := stampedRevision(settings); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
