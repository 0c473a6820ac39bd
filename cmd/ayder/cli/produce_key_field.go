package cli

import (
	"encoding/json"
	"fmt"

	"ayder/internal/jsonscan"
)

// envelopeWithKey wraps a row or JSON object in an envelope whose key is one of its members.
func envelopeWithKey(object []byte, field string) ([]byte, error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return nil, fmt.Errorf("is no JSON object, so it has no --key-field %q", field)
	}
	key := members[field]
	switch {
	case key == nil:
		return nil, fmt.Errorf("has no field or column %q for --key-field", field)
	case string(key) == "null" || string(key) == `""` || key[0] == '{' || key[0] == '[':
		return nil, fmt.Errorf("has %.40s in %q, which cannot be a key", key, field)
	case key[0] != '"':
		key = jsonscan.AppendString(nil, key)
	}
	return fmt.Appendf(nil, `{"key":%s,"value":%s}`, key, object), nil
}
