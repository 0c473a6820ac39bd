package engine

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// A tag is stored as the first line of its topic's configs, because 0.3.0 keeps such a line and shows it to nobody.
const tagPrefix = "ayder.tag="

// Tag tells the topic from those of other names that have its number in other logs. It is 0 unless the topic was
// created with TopicSpec.Tagged.
func (t *Topic) Tag() uint64 { return t.tag }

// topicTag sets the highest bit, so a tag is never the index of a frame.
func topicTag(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint64(sum[:]) | 1<<63
}

// joinTag returns configs as they are stored.
func joinTag(tag uint64, c Configs) string {
	if tag == 0 {
		return string(c)
	}
	return fmt.Sprintf("%s%x\n%s", tagPrefix, tag, c)
}

// splitTag undoes joinTag.
func splitTag(stored string) (uint64, Configs) {
	line, rest, _ := strings.Cut(stored, "\n")
	if digits, ok := strings.CutPrefix(line, tagPrefix); ok {
		if tag, err := strconv.ParseUint(digits, 16, 64); err == nil {
			return tag, Configs(rest)
		}
	}
	return 0, Configs(stored)
}
