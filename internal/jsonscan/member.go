package jsonscan

import "strconv"

// AppendUintMember appends `,"name":n`.
func AppendUintMember(b []byte, name string, n uint64) []byte {
	b = append(b, ',', '"')
	b = append(b, name...)
	b = append(b, '"', ':')
	return strconv.AppendUint(b, n, 10)
}
