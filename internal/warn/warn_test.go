package warn

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFloodsLeaveFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			l    Refusals
			text strings.Builder
		)
		logger := slog.New(slog.NewTextHandler(&text, nil))
		lines := func(what string, want, times int, refusal func(i int) (remote, kind string)) {
			t.Helper()
			text.Reset()
			for i := range times {
				remote, kind := refusal(i)
				l.Log(logger, "refused", remote, kind, strings.Repeat("x", 10*reasonBytesMax))
			}
			if got := strings.Count(text.String(), "\n"); got != want || text.Len() > want*2*reasonBytesMax {
				t.Errorf("%s: %d lines of %d bytes, want %d", what, got, text.Len(), want)
			}
		}
		reconnecting := func(i int) (string, string) { return fmt.Sprint("h:", i), "login" }
		lines("one host", 1, 100, reconnecting)
		lines("many hosts", hostsMax-1, 100, func(i int) (string, string) { return fmt.Sprint("h", i, ":1"), "login" })
		lines("another kind", 1, 100, func(int) (string, string) { return "", "limit" })
		lines("many kinds", kindsMax-2, 100, func(i int) (string, string) { return "h:1", fmt.Sprint(i) })
		time.Sleep(period)
		lines("later", 1, 100, reconnecting)
	})
}
