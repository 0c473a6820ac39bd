package api

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// followChat returns a function that reads the events of chat up to the next control event, and returns their text.
func (f *fixture) followChat(offset string) func() string {
	c, r := f.dial()
	fmt.Fprint(c, get(chat+"?live=sse&offset="+offset))
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		f.t.Fatal(err)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	return func() string {
		var text []string
		for lines.Scan() && lines.Text() != "event: control" {
			if data, ok := strings.CutPrefix(lines.Text(), "data:"); ok {
				text = append(text, data)
			}
		}
		lines.Scan()
		return strings.Join(text, "\n")
	}
}

func TestEventsKeepCharactersWhole(t *testing.T) {
	eachStreamSetup(t, func(t *testing.T, f *fixture) {
		_, h := f.onStream(201, "PUT", chat, "", "Content-Type", "text/plain")
		live, shared := f.followChat("-1"), strings.Repeat("x", 2*ownChunkBytesMax)
		live()
		for i, step := range [][2]string{
			{"Gr\xc3", "Gr"},
			{"\xbc\xf0", "ü"},
			{"\x9f", ""},
			{"\x98", ""},
			{"\x80\r", "😀\n"},
			{"\n", ""},
			{"\n\xc3", "\n"},
			{"\xa9" + shared + "\xc3", "é" + shared},
			{"\x9f\xe9", "ß"},
		} {
			before := h.Get("Stream-Next-Offset")
			_, h = f.onStream(204, "POST", chat, step[0], "Content-Type", "text/plain")
			if stayed, cameBack := live(), f.followChat(before)(); stayed != step[1] || cameBack != step[1] {
				t.Fatalf("append %d: %.20q, and after a reconnect %.20q; want %.20q", i, stayed, cameBack, step[1])
			}
		}
		f.onStream(204, "POST", chat, "", "Stream-Closed", "true")
		if rest := live(); rest != "\xe9" {
			t.Errorf("at the end: %q", rest)
		}
	})
}
