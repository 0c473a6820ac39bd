package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestSearchFindsTheTextThatIsSeen(t *testing.T) {
	f := newFixture(t, "auto")
	for _, value := range []string{
		`{"s":"M\u00fcnchen \u0026 a\/b \ud83d\ude00"}`, `{"s":"ΟΔΟΣ","list":["Été"]}`, `C:\new\u`, `"\\u00e9"`,
		"\x00\x00\x00\x00\x01" + `"Jos\u00e9"`,
	} {
		f.must("POST", "/broker/topics/t/produce", value)
	}
	const text, anyCase = `"part":"value","op":"contains","value":`, `,"ignore_case":true`
	for condition, want := range map[string]float64{
		text + `"München & a/b 😀"`:   1,
		text + `"\\u00fc"`:           1,
		text + `"é"`:                 2,
		text + `"\n"`:                0,
		text + `"MÜNCHEN"`:           0,
		text + `"MÜNCHEN"` + anyCase: 1,
		`"field":"s","op":"eq","value":"οδος"` + anyCase:           1,
		`"field":"s","op":"in","value":["Ω","οδος","Ψ"]` + anyCase: 1,
		`"field":"list","op":"contains","value":"éTÉ"` + anyCase:   1,
	} {
		got := f.expect(200, "POST", "/broker/search", `{"topic":"t","filter":[{`+condition+`}]}`)
		if got["count"] != want {
			t.Errorf("%s: %v", condition, got)
		}
	}
}

func TestSearchShowsRepeatedHeaders(t *testing.T) {
	f := newFixture(t, "auto")
	const pairs = `"header_pairs":[["h","MQ=="],["h","Mg=="]]`
	f.produceEnveloped("t", 0, `{"value":1,`+pairs+`}`)
	if _, text, _ := f.raw("POST", "/broker/search", `{"topic":"t"}`); !strings.Contains(string(text), pairs) {
		t.Errorf("%s", text)
	}
}

func TestNumbersAgainstTextAreCounted(t *testing.T) {
	f := newFixture(t, "auto")
	f.must("POST", "/broker/topics/t/produce-ndjson", `{"n":1,"s":"9.9"}`+"\n"+`{"n":null,"s":"dry"}`)
	const join = `{"left":{"topic":"t"},"right":{"topic":"t"},"on":{"left_key":"n","right_key":"s"}}`
	for path, body := range map[string]string{
		"/broker/search": `{"topic":"t","from_offsets":{"0":0},"filter":[{"field":"s","op":"eq","value":1}]}`,
		"/broker/join":   join,
	} {
		if _, text, _ := f.raw("POST", path, body); !strings.Contains(string(text), `unusable":{"s":2}`) {
			t.Errorf("%s: %s", path, text)
		}
	}
	f.expect(400, "POST", "/broker/query", `{"source":{"topic":"t"},"filter":[{"field":"s","op":"gt","value":10}]}`)

	f.must("POST", "/broker/topics/t/produce-ndjson", `{"n":"1","s":7}`) // a query needs one value that it can use
	for part, want := range map[string]string{
		`"filter":[{"field":"s","op":"gt","value":10}]`:            "map[s:2]",
		`"filter":[{"not":{"field":"n","op":"in","value":["1"]}}]`: "map[n:1]",
		`"filter":[{"field":"n","op":"in","value":["1",1]}]`:       "<nil>",
		`"filter":[{"field":"s","op":"exists"}]`:                   "<nil>",
		`"aggregate":{"measures":[{"op":"max","field":"s"}]}`:      "map[s:2]",

		`"filter":[{"field":"s","op":"ne","value":"dry"},{"field":"s","op":"gt","value":5}]`: "map[s:1]",
	} {
		stats := f.expect(200, "POST", "/broker/query", `{"source":{"topic":"t"},`+part+`}`)["stats"]
		if fmt.Sprint(stats.(map[string]any)["unusable"]) != want {
			t.Errorf("%s: %v", part, stats)
		}
	}
}

func TestASearchSaysThatItCouldUseNoValue(t *testing.T) {
	f := newFixture(t, "auto")
	f.must("POST", "/broker/topics/t/produce-ndjson", `{"price":"9.9"}`+"\n"+`{"price":"12.5"}`)
	const above, reason = `{"field":"price","op":"gt","value":10}`, "no value of price is usable"
	for members, status := range map[string]int{
		`"filter":[` + above + `]`:                      400,
		`"from_ts_ms":0,"filter":[` + above + `]`:       400,
		`"to_offsets":{"0":1},"filter":[` + above + `]`: 200,

		`"filter":[{"any":[` + above + `,{"part":"value","op":"contains","value":"9"}]}]`: 200,
	} {
		answer := f.expect(status, "POST", "/broker/search", `{"topic":"t",`+members+`}`)
		if !strings.Contains(fmt.Sprint(answer["message"], answer["warnings"]), reason) {
			t.Errorf("%s: %v", members, answer)
		}
	}
	f.must("POST", "/broker/topics/t/produce-ndjson", `{"price":1}`+"\n"+`{"price":2}`)
	answer := f.expect(200, "POST", "/broker/search", `{"topic":"t","filter":[`+above+`]}`)
	if answer["warnings"] != nil {
		t.Errorf("with usable values: %v", answer)
	}
}
