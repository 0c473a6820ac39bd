package client

import (
	"net/http"
	"testing"
	"time"
)

// The other tests of SQL need a server, and are in test/clients.
func TestSQLWaitsForItsTimeLimit(t *testing.T) {
	attempts := 0
	slow := func(r *http.Request) (*http.Response, error) {
		attempts++
		return after(5*time.Minute, r)
	}
	simulate(t, "a", Options{}, slow, func(t *testing.T, c *Client) {
		_, err := c.SQLWith(t.Context(), SQLOptions{TimeLimit: 5 * time.Minute}, "SELECT * FROM t")
		if err != nil || attempts != 1 {
			t.Errorf("%d attempts: %v", attempts, err)
		}
	})
}
