package timing

import "strconv"

// Skip is the time of a stage that a request never went through: it is left out of the field.
const Skip int64 = -1

// threeDigits holds "000" "001" … "999" one after the other.
var threeDigits = func() (table [3000]byte) {
	for i := range 1000 {
		table[i*3] = byte('0' + i/100)
		table[i*3+1] = byte('0' + i/10%10)
		table[i*3+2] = byte('0' + i%10)
	}
	return table
}()

// AppendServerTiming appends the header field, without the line's end:
//
//	Server-Timing: recv_parse;dur=0.012, queue;dur=0.001, commit;dur=0.412, server;dur=0.020
//
// The times are nanoseconds. Commit and unread may be Skip, and are then left out; any other negative time counts as 0.
// Unread comes last, so that the others keep their places. It allocates nothing when dst has enough capacity.
func AppendServerTiming(dst []byte, recvParseNs, queueNs, commitNs, serverNs, unreadNs int64) []byte {
	dst = append(dst, "Server-Timing: recv_parse;dur="...)
	dst = appendMillis(dst, recvParseNs)
	dst = append(dst, ", queue;dur="...)
	dst = appendMillis(dst, queueNs)
	if commitNs != Skip {
		dst = append(dst, ", commit;dur="...)
		dst = appendMillis(dst, commitNs)
	}
	dst = append(dst, ", server;dur="...)
	dst = appendMillis(dst, serverNs)
	if unreadNs != Skip {
		dst = append(dst, ", unread;dur="...)
		dst = appendMillis(dst, unreadNs)
	}
	return dst
}

// appendMillis appends ns as milliseconds with exactly three decimals, rounded to the nearest
// microsecond.
//
// Every response needs this, so it avoids floating point: the time is whole microseconds with a point in it, and the
// last three digits come from a table.
func appendMillis(dst []byte, ns int64) []byte {
	us := (uint64(max(ns, 0)) + 500) / 1000
	ms, frac := us/1000, us%1000*3
	if ms < 10 {
		return append(dst, byte('0'+ms), '.', threeDigits[frac], threeDigits[frac+1], threeDigits[frac+2])
	}
	dst = strconv.AppendUint(dst, ms, 10)
	return append(dst, '.', threeDigits[frac], threeDigits[frac+1], threeDigits[frac+2])
}
