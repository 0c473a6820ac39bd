package client

import "testing"

// A member goes on at its group's offset, so the sentence must not say that it goes back to To.
func TestAResetSaysOnlyWhatHoldsForEveryReader(t *testing.T) {
	for reason, want := range map[ResetReason]string{
		ResetRecreated: "t/1: the topic was made anew, or a second restore has undone the first, " +
			"so offsets from 2 on may now have other messages; the reader was at 3",
		ResetRewound: "t/1: the group's offset has gone back, so reading goes on at offset 2 instead of 3",
	} {
		if got := (OffsetReset{"t", 1, reason, 3, 2}).String(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
