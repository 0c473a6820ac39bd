package objstore

import (
	"net/http"
	"testing"

	"ayder/test/testkit"
)

func TestOnlyAnObjectsBytesCountAsProgress(t *testing.T) {
	dir := mustOpen(t, Location{URL: t.TempDir()})
	testkit.Must(t, dir.Put(t.Context(), "f/1", []byte("0123456"), false))
	answers := func(status int, body string) Store {
		return bucketOn(t, at("http://127.0.0.1:1"), func(*http.Request) (*http.Response, error) {
			return reply(status, body, "Content-Range", "bytes 2-4/7")
		})
	}
	for name, c := range map[string]struct {
		store Store
		want  int
	}{
		"directory": {dir, 3},
		"bucket":    {answers(http.StatusPartialContent, "234"), 3},
		"refusal":   {answers(http.StatusNotFound, "<Error><Code>NoSuchKey</Code></Error>"), 0},
	} {
		arrived := 0
		data, _, err := c.store.GetRange(WithProgress(t.Context(), func(n int) { arrived += n }), "f/1", 2, 3)
		if arrived != c.want || len(data) != c.want {
			t.Errorf("%s: %d bytes have arrived of %q, %v", name, arrived, data, err)
		}
	}
}
