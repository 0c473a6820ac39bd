package query

import (
	"strings"
	"testing"
)

func TestNumeral(t *testing.T) {
	cases := map[bool]string{true: "0|-1|+007|1.5|1e3|-1.50E-3", false: "|-|.5|1.|1e|1e+|1 |--1|1x|NaN"}
	for want, texts := range cases {
		for text := range strings.SplitSeq(texts, "|") {
			if numeral([]byte(text)) != want {
				t.Errorf("%q: want %v", text, want)
			}
		}
	}
}
