package clients

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ayder/client"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/reverseproxy"
)

const binaryPage = "application/vnd.ayder.page"

func awkwardMessages() []client.Message {
	noText := []byte("\xff\x00\xc3(\xed\xa0\x80")
	messages := []client.Message{
		{Key: []byte("k"), Value: []byte("plain")},
		{Key: []byte("k"), Null: true},
		{Null: true},
		{},
		{Key: []byte{}, Value: []byte("an empty key")},
		{Key: []byte{}},
		{Key: noText, Value: noText},
		{Key: []byte("\ufeffé"), Value: []byte("\ufeff\"\\\n\u2028😀")},
		{Value: []byte("{}"), Headers: map[string]string{"text": "é\"\n", "empty": ""}},
		{Null: true, Headers: map[string]string{"bytes": string(noText), "text": "t"}},
		{Headers: map[string]string{"name_b64": "eA=="}},
		{Value: []byte("delayed"), Delay: time.Hour},
		{Key: noText, Value: noText, Delay: time.Hour, Headers: map[string]string{"value": "v"}},
		{Value: []byte(strings.Repeat("more than 16 bits of length ", 2500))},
		{Value: []byte("last")},
	}
	for i := range messages {
		messages[i].Time = time.UnixMilli(1<<40 + int64(i))
	}
	return messages
}

func TestAwkwardMessagesInPages(t *testing.T) {
	begin(t)
	s, messages := servertest.Start(t, servertest.Options{}), awkwardMessages()
	admin := connectAdmin(t, s.Addr)
	kinds := map[string]string{"binary": binaryPage}
	if testkit.Long() {
		kinds["json"] = "application/json"
	}
	for language := range languages {
		for kind, contentType := range kinds {
			t.Run(language+"/"+kind, func(t *testing.T) {
				topic := language + "-" + kind
				testkit.Must(t, admin.CreateTopic(t.Context(), topic, 1))
				_, err := admin.ProduceBatch(t.Context(), topic, messages)
				testkit.Must(t, err)
				var other atomic.Pointer[string]
				proxy := reverseproxy.New(s.Addr)
				proxy.ModifyResponse = func(r *http.Response) error {
					got := r.Header.Get("Content-Type")
					if isPage(r) && !strings.HasPrefix(got, contentType) {
						other.Store(&got)
					}
					return nil
				}
				front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if kind == "json" {
						r.Header.Del("Accept")
					}
					proxy.ServeHTTP(w, r)
				}))
				t.Cleanup(front.Close)
				p := start(t, nil, append(memberCommand(t, language), withFields, front.URL, topic)...)
				for i, got := range p.await("got", len(messages)) {
					if want := fmt.Sprint(i, " ", fieldsOf(messages[i%len(messages)])); got != want {
						t.Errorf("got  %.200s\nwant %.200s", got, want)
					}
				}
				if got := other.Load(); got != nil {
					t.Errorf("a page was %s", *got)
				}
			})
		}
	}
}

func isPage(r *http.Response) bool {
	return r.StatusCode == http.StatusOK && strings.HasSuffix(r.Request.URL.Path, "/poll")
}
