package durable

import (
	"bytes"
	"encoding/json"
	"testing"

	"ayder/engine"
)

// Any first messages of what is stored are the same as encoding/json sees.
func FuzzMessages(f *testing.F) {
	for _, seed := range []string{` [ 1 , "a,b" ,[2,3],{"k":[]} ] `, `"x"`, `[]`, `[[]]`, `[1,]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if CheckJSON(body) != nil {
			return
		}
		want := []json.RawMessage{bytes.Clone(bytes.TrimSpace(body))}
		if want[0][0] == '[' && json.Unmarshal(body, &want) != nil {
			t.Fatal("accepted")
		}
		for n := 1; n <= len(want)+1; n++ {
			prefix, ok := Cut(Messages(body), true, uint64(n))
			if ok != (n <= len(want)) || (ok && !bytes.HasSuffix(prefix, want[n-1])) {
				t.Fatalf("%d messages: %q %v", n, prefix, ok)
			}
		}
	})
}

func FuzzQuery(f *testing.F) {
	for _, seed := range []string{"offset=-1&live=sse", "offset=0000000000000012_0000000000000345&cursor=1", "offset"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, query []byte) {
		q, err := ParseQuery(query)
		if err != nil || q.Offset.StreamOffset == (engine.StreamOffset{}) {
			return
		}
		if again, ok := parseOffset(AppendOffset(nil, q.Offset)); !ok || again != q.Offset {
			t.Fatal(q.Offset, again)
		}
	})
}
