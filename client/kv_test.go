package client

import (
	"errors"
	"net/http"
	"strings"
	"testing"
)

// All libraries meet real servers and lost responses in test/clients/increment_test.go.

func TestOnlyTheProgramsOwnKeyMakesAnIncrementADuplicate(t *testing.T) {
	repeated := func(*http.Request) (*http.Response, error) { return respond(200, `{"value":-7,"duplicate":true}`) }
	simulate(t, "a", Options{}, repeated, func(t *testing.T, c *Client) {
		for key, want := range map[string]bool{"": false, "order-17": true} {
			duplicate := !want
			value, err := c.KV("n").Increment(t.Context(), "k", 1, IdempotencyKey(key), ReportDuplicate(&duplicate))
			if value != -7 || err != nil || duplicate != want {
				t.Errorf("with the key %q: %d, %v, duplicate %v", key, value, err, duplicate)
			}
		}
	})
}

func TestAnIncrementNamesTheVersionThatItNeeds(t *testing.T) {
	simulate(t, "a", Options{}, refusing(405, "method_not_allowed"), func(t *testing.T, c *Client) {
		_, err := c.KV("n").Increment(t.Context(), "k", 1)
		if !errors.Is(err, ErrOldServer) || !hasCode(err, "method_not_allowed") ||
			!strings.Contains(err.Error(), "0.9.0") || strings.Contains(err.Error(), "0.8.0") {
			t.Error(err)
		}
	})
}
