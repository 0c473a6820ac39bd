package jsonscan

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// Explain says where and why b stops being JSON, which a Scanner does not. It returns nil for one valid value.
func Explain(b []byte) error {
	e, invalid := errors.AsType[*json.SyntaxError](json.Unmarshal(b, new(json.RawMessage)))
	if !invalid {
		return nil
	}
	before := b[:max(0, e.Offset-1)]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return fmt.Errorf("line %d, column %d: %w", 1+bytes.Count(before, []byte("\n")), 1+utf8.RuneCount(line), e)
}
