package engine

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// Tokens with different prefixes may use the same name for a group or a member. So the log knows both by a key: the
// name, a separator, and a tag that is made of the prefix. Without a prefix the key is the name.
const (
	keySeparator      = "._-._" // the key is a ValidName if the name is, so older versions can read it
	keySeparatorShort = "\xff"  // where the key would otherwise be too long for that
	keyTagBytes       = 5
)

// A key's size is stored in one byte.
const _ = uint8(NameBytesMax + len(keySeparatorShort) + keyTagBytes)

// KeyOf returns the key of a name that a token with this prefix uses.
func KeyOf(name, prefix string) string {
	if prefix == "" && NameOf(name) == name { // a name that looks like a key must not be taken for one
		return name
	}
	sum, separator := sha256.Sum256([]byte(prefix)), keySeparator
	if len(name)+len(separator)+keyTagBytes > NameBytesMax {
		separator = keySeparatorShort
	}
	return name + separator + base64.RawURLEncoding.EncodeToString(sum[:keyTagBytes])[:keyTagBytes]
}

// NameOf undoes KeyOf.
func NameOf(key string) string {
	for _, separator := range [...]string{keySeparator, keySeparatorShort} {
		if name, ok := strings.CutSuffix(key[:max(len(key)-keyTagBytes, 0)], separator); ok && name != "" {
			return name
		}
	}
	return key
}

// tagOf is empty for the key of a token without a prefix.
func tagOf(key string) string {
	if NameOf(key) == key {
		return ""
	}
	return key[len(key)-keyTagBytes:]
}
