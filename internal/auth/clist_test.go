package auth

import (
	"testing"
	"time"
)

func TestTokensOfTheCProgram(t *testing.T) {
	tokens, err := Parse("burst@1:5:1000, day@50:50:3,free,huge@55555555555555:11111111111111111:111111111111111111111")
	if err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string][2]int{"burst": {5, 5}, "day": {3, 1}, "free": {99, 99}, "huge": {99, 99}} {
		var got [2]int
		for i, now := range []time.Duration{time.Hour, 9 * time.Hour} {
			for got[i] < 99 && tokens.find([]byte(token)).Limit().Take(int64(now), 1) == 0 {
				got[i]++
			}
		}
		if got != want {
			t.Errorf("%s: %v requests at once and eight hours later, want %v", token, got, want)
		}
	}
	for _, text := range []string{"Summer@2024", "a@1:2", "a@1:2:3:b", "a@1:2:3,b@read"} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
