package cli

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ayder/internal/fileformat"
)

func TestLongLinesAreNotReadFarAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines = 3 * batchesAhead
		input := strings.NewReader(strings.Repeat(strings.Repeat("x", batchBytes)+"\n", lines))
		source := newLineSource(fileformat.Options{Format: fileformat.Raw, BytesMax: lineBytesMax}, nil)
		defer source.stop()
		go source.read(func(use func(string, io.Reader) error) error { return use("-", input) })
		for range lines {
			synctest.Wait()
			if len(source.lines) > batchesAhead+1 || len(source.lines) == 0 {
				t.Fatalf("%d lines wait", len(source.lines))
			}
			source.next(true)
		}
	})
}

func TestProgressShowsHowMuchOfAFileIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shown strings.Builder
		p := (&session{Streams: Streams{Err: &shown, Terminal: true}}).progress("appended", true)
		p.expect([]string{"lines.go", "lines.go"})
		time.Sleep(progressEvery)
		if _, err := p.Write(make([]byte, p.size/2)); err != nil || !strings.HasPrefix(shown.String(), "\r50%, ") {
			t.Errorf("%q: %v", &shown, err)
		}
	})
}
