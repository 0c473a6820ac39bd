package transport

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
)

// AppendEntries on the wire. The request:
//
//	| term 8 | previous index 8 | its term 8 | commit index 8 | header | count 4 | entries …
//	entry:  | index 8 | term 8 | appended at 8 | type 1 | data 4 | extensions 4 | data … | extensions …
//	header: | protocol version 4 | id text | address text
//
// Raft builds heartbeats without a commit index, so we append the leader's, 8 bytes, from which a returning node learns
// how far behind it is. The response ends with the follower's clock, 8 bytes of Unix milliseconds. After these come the
// leader's offer (its log's size, its applied index, and what compression saves) and the follower's shortage of space,
// 8 bytes each. Both end with the memory for idempotency keys, 8 bytes.
//
// The fields of raft's messages that the header's address replaced (Leader, Candidate) are not sent: raft reads them
// only if that address is empty. appended at is nanoseconds since 1970, 0 for none.
//
// A message is decoded in place, into the request before it. The entries' data aliases the message's buffer, which is
// not reused.

// readOptional reads a number at the end of a message, 0 if the sender has put none there.
func readOptional(f *codec.Reader) uint64 {
	if f.Len() < 8 {
		return 0
	}
	return f.Uint64()
}

// isHeartbeat reports whether a request only says who leads (raft makes no other like it).
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.PrevLogTerm == 0 && a.LeaderCommitIndex == 0
}

func appendKind(a *raft.AppendEntriesRequest) kind {
	switch {
	case len(a.Entries) > 0:
		return kindAppend
	case isHeartbeat(a):
		return kindHeartbeat
	}
	return kindAnnounce
}

// trimEntries is the beginning of entries that fits into a message. Raft goes by what is left in the request when it
// learns the answer, so that the rest follows with the next one.
func trimEntries(entries []*raft.Log) ([]*raft.Log, error) {
	size := 0
	for i, l := range entries {
		size += len(l.Data) + len(l.Extensions)
		if i == 0 && size > appendBodyMax-smallBodyMax {
			return nil, fmt.Errorf("raftlog: entry %d has %d bytes, too many for a message", l.Index, size)
		}
		if (i > 0 && size > appendBytesMax) || i == EntriesPerMessageMax {
			return entries[:i], nil
		}
	}
	return entries, nil
}

// lastIndex is that of the last entry, 0 if there is none.
func lastIndex(entries []*raft.Log) uint64 {
	if len(entries) == 0 {
		return 0
	}
	return entries[len(entries)-1].Index
}

// isLarge reports whether entries take more than one piece to send.
func isLarge(entries []*raft.Log) bool {
	size := 0
	for _, l := range entries {
		size += len(l.Data) + len(l.Extensions)
		if size > sendStepBytes {
			return true
		}
	}
	return false
}

// encodeAppend makes the message of a; commit stands in for its commit index.
func encodeAppend(b []byte, a *raft.AppendEntriesRequest, commit uint64) []byte {
	b = begin(b, appendKind(a))
	b = binary.LittleEndian.AppendUint64(b, a.Term)
	b = binary.LittleEndian.AppendUint64(b, a.PrevLogEntry)
	b = binary.LittleEndian.AppendUint64(b, a.PrevLogTerm)
	b = binary.LittleEndian.AppendUint64(b, commit)
	b = encodeHeader(b, &a.RPCHeader)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(a.Entries)))
	for _, l := range a.Entries {
		b = encodeEntry(b, l)
	}
	return b
}

func encodeEntry(b []byte, l *raft.Log) []byte {
	b = binary.LittleEndian.AppendUint64(b, l.Index)
	b = binary.LittleEndian.AppendUint64(b, l.Term)
	b = binary.LittleEndian.AppendUint64(b, uint64(unixNano(l.AppendedAt)))
	b = append(b, byte(l.Type))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(l.Data)))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(l.Extensions)))
	b = append(b, l.Data...)
	return append(b, l.Extensions...)
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromUnixNano(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(0, n)
}

func encodeHeader(b []byte, h *raft.RPCHeader) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(h.ProtocolVersion))
	b = appendText(b, string(h.ID))
	return appendText(b, string(h.Addr))
}

// decodeHeader's id and address alias the body.
func decodeHeader(f *codec.Reader) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(f.Uint32()), ID: readText(f), Addr: readText(f)}
}

// decodeAppend's entries and header alias the body. It overwrites the entries that a has, or once had.
func decodeAppend(f *codec.Reader, a *raft.AppendEntriesRequest) {
	a.Term = f.Uint64()
	a.PrevLogEntry = f.Uint64()
	a.PrevLogTerm = f.Uint64()
	a.LeaderCommitIndex = f.Uint64()
	a.RPCHeader = decodeHeader(f)
	a.Entries = decodeEntries(f, a.Entries[:0])
}

func decodeEntries(f *codec.Reader, none []*raft.Log) []*raft.Log {
	count := f.Uint32()
	if count > EntriesPerMessageMax {
		f.Fail()
		return none
	}
	entries := slices.Grow(none, int(count))[:count]
	for i := range entries {
		if entries[i] == nil {
			entries[i] = new(raft.Log)
		}
		decodeEntry(f, entries[i])
	}
	if f.Failed() {
		return none
	}
	return entries
}

func decodeEntry(f *codec.Reader, l *raft.Log) {
	l.Index = f.Uint64()
	l.Term = f.Uint64()
	l.AppendedAt = fromUnixNano(int64(f.Uint64()))
	l.Type = raft.LogType(f.Uint8())
	data, extensions := f.Uint32(), f.Uint32()
	l.Data, l.Extensions = f.Bytes(uint64(data)), nil
	if extensions > 0 {
		l.Extensions = f.Bytes(uint64(extensions))
	}
}

// Flags of an AppendEntries' answer.
const (
	flagSuccess        = 1 << 0
	flagNoRetryBackoff = 1 << 1
	flagNoReaders      = 1 << 2 // nobody there waits for commits
)

func encodeAppended(b []byte, r *raft.AppendEntriesResponse) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(r.ProtocolVersion))
	b = binary.LittleEndian.AppendUint64(b, r.Term)
	b = binary.LittleEndian.AppendUint64(b, r.LastLog)
	flags := byte(0)
	if r.Success {
		flags |= flagSuccess
	}
	if r.NoRetryBackoff {
		flags |= flagNoRetryBackoff
	}
	return append(b, flags)
}

// markNoReaders sets that flag in the answer that b ends with.
func markNoReaders(b []byte) { b[len(b)-1] |= flagNoReaders }

func decodeAppended(f *codec.Reader, r *raft.AppendEntriesResponse) (noReaders bool) {
	r.ProtocolVersion = raft.ProtocolVersion(f.Uint32())
	r.Term = f.Uint64()
	r.LastLog = f.Uint64()
	flags := f.Uint8()
	r.Success = flags&flagSuccess != 0
	r.NoRetryBackoff = flags&flagNoRetryBackoff != 0
	return flags&flagNoReaders != 0
}
