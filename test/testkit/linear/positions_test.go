package linear

import (
	"testing"

	"ayder/test/testkit/audit"
)

func TestPositionsAreARegister(t *testing.T) {
	for name, c := range map[string]struct {
		second positionOp
		copies int
		legal  bool
	}{
		"the next move":       {positionOp{from: "1", to: "2"}, 1, true},
		"a late move":         {positionOp{to: "2", told: "1", outcome: outcomeFailed}, 0, true},
		"a lost request":      {positionOp{to: "2", outcome: outcomeUnknown}, 0, true},
		"two winners":         {positionOp{to: "2", outcome: outcomeUnknown}, 1, false},
		"a stale read":        {positionOp{}, 0, false},
		"a lost message":      {positionOp{from: "1", to: "2"}, 0, false},
		"declined but stored": {positionOp{to: "2", told: "1", outcome: outcomeFailed}, 1, false},
	} {
		c.second.call, c.second.ret = 2, 3
		p := positions{ops: []positionOp{{to: "1", ret: 1}, c.second}, stored: map[string]int{"1": 1, "2": c.copies}}
		var f audit.Faults
		p.check(&f, t.TempDir())
		if (f.Err() == nil) != c.legal {
			t.Errorf("%s: %v", name, f.Err())
		}
	}
}
