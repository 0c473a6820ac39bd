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

const entryHeadBytes = 3*8 + 1 + 2*4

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

// lastIndex is that of the last entry, 0 if there is none.
func lastIndex(entries []*raft.Log) uint64 {
	if len(entries) == 0 {
		return 0
	}
	return entries[len(entries)-1].Index
}

// dataSource is the type of Options.AppendData.
type dataSource func(b []byte, l *raft.Log) ([]byte, error)

// encodeAppend makes the message of a, still without a commit index, which depends on its entries (setCommit). It takes
// entries until it is full, and cuts the others from a. Raft goes by what is left in the request when it learns the
// answer, so that the rest follows with the next one. It fails only if it cannot take the first.
func encodeAppend(b []byte, a *raft.AppendEntriesRequest, source dataSource) (_ []byte, err error) {
	if source != nil && a.PrevLogEntry > 0 && a.PrevLogTerm == 0 {
		previous := raft.Log{Index: a.PrevLogEntry}
		if b, err = source(b[:0], &previous); err != nil {
			return b, err
		}
		a.PrevLogTerm = previous.Term
	}
	b = begin(b, appendKind(a))
	b = binary.LittleEndian.AppendUint64(b, a.Term)
	b = binary.LittleEndian.AppendUint64(b, a.PrevLogEntry)
	b = binary.LittleEndian.AppendUint64(b, a.PrevLogTerm)
	b = binary.LittleEndian.AppendUint64(b, 0)
	b = encodeHeader(b, &a.RPCHeader)
	countAt, count := len(b), 0
	b = binary.LittleEndian.AppendUint32(b, 0)
	for ; count < min(len(a.Entries), EntriesPerMessageMax) && len(b) < appendBytesFull; count++ {
		end := len(b)
		if b, err = encodeEntry(b, a.Entries[count], source); err != nil {
			if count == 0 {
				return b, err
			}
			b = b[:end]
			break
		}
	}
	binary.LittleEndian.PutUint32(b[countAt:], uint32(count))
	a.Entries = a.Entries[:count]
	return b, nil
}

// setCommit puts the commit index into a message of encodeAppend.
func setCommit(message []byte, commit uint64) {
	binary.LittleEndian.PutUint64(message[wireHeadBytes+3*8:], commit)
}

// encodeEntry appends l to a message. The head is filled in last, because the source may change l.
func encodeEntry(b []byte, l *raft.Log, source dataSource) (_ []byte, err error) {
	start := len(b)
	b = append(b, make([]byte, entryHeadBytes)...)
	if source == nil || len(l.Data) > 0 { // not by its type, which an earlier try may have set without the data
		b = append(b, l.Data...)
	} else if b, err = source(b, l); err != nil {
		return b, err
	}
	head := binary.LittleEndian.AppendUint64(b[:start], l.Index)
	head = binary.LittleEndian.AppendUint64(head, l.Term)
	head = binary.LittleEndian.AppendUint64(head, uint64(unixNano(l.AppendedAt)))
	head = append(head, byte(l.Type))
	head = binary.LittleEndian.AppendUint32(head, uint32(len(b)-start-entryHeadBytes))
	binary.LittleEndian.PutUint32(b[len(head):], uint32(len(l.Extensions)))
	if b = append(b, l.Extensions...); len(b)-wireHeadBytes > appendBodyMax {
		return b, fmt.Errorf("entry %d has %d bytes, too many for a message", l.Index, len(b)-start)
	}
	return b, nil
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
