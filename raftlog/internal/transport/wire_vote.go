package transport

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"

	"ayder/internal/codec"
)

// Votes, TimeoutNow and InstallSnapshot on the wire, and the part common to all responses. These messages are rare, so
// decoding copies their fields.
//
//	vote:        | term 8 | last index 8 | last term 8 | header | flags 1
//	pre-vote:    the same without flags
//	timeout now: | header | term whose lease was given up 8
//	install:     | term 8 | last index 8 | last term 8 | header | snapshot version 4
//	             | configuration index 8 | size 8 | configuration bytes
//	answer:      | error text | fields of its kind …
//	vote's:      | protocol version 4 | term 8 | granted 1 | nanoseconds left of its promises 8
//	install's:   | protocol version 4 | term 8 | success 1
//
// The connection identifies the responder, so a response carries no id or address. InstallSnapshot's Peers are not
// sent: raft reads them only in snapshots of a version before ours.

func encodeVote(b []byte, r *raft.RequestVoteRequest) []byte {
	b = encodeCandidacy(begin(b, kindVote), r.Term, r.LastLogIndex, r.LastLogTerm, &r.RPCHeader)
	return append(b, boolByte(r.LeadershipTransfer))
}

func encodePreVote(b []byte, r *raft.RequestPreVoteRequest) []byte {
	return encodeCandidacy(begin(b, kindPreVote), r.Term, r.LastLogIndex, r.LastLogTerm, &r.RPCHeader)
}

func encodeCandidacy(b []byte, term, lastIndex, lastTerm uint64, h *raft.RPCHeader) []byte {
	b = binary.LittleEndian.AppendUint64(b, term)
	b = binary.LittleEndian.AppendUint64(b, lastIndex)
	b = binary.LittleEndian.AppendUint64(b, lastTerm)
	return encodeHeader(b, h)
}

func decodeVote(f *codec.Reader, r *raft.RequestVoteRequest) {
	r.Term = f.Uint64()
	r.LastLogIndex = f.Uint64()
	r.LastLogTerm = f.Uint64()
	r.RPCHeader = decodeHeader(f)
	r.LeadershipTransfer = f.Uint8() != 0
}

func decodePreVote(f *codec.Reader, r *raft.RequestPreVoteRequest) {
	r.Term = f.Uint64()
	r.LastLogIndex = f.Uint64()
	r.LastLogTerm = f.Uint64()
	r.RPCHeader = decodeHeader(f)
}

func encodeTimeoutNow(b []byte, r *raft.TimeoutNowRequest) []byte {
	return encodeHeader(begin(b, kindTimeoutNow), &r.RPCHeader)
}

func decodeTimeoutNow(f *codec.Reader, r *raft.TimeoutNowRequest) {
	r.RPCHeader = decodeHeader(f)
}

func encodeInstall(b []byte, r *raft.InstallSnapshotRequest) []byte {
	b = encodeCandidacy(begin(b, kindInstall), r.Term, r.LastLogIndex, r.LastLogTerm, &r.RPCHeader)
	b = binary.LittleEndian.AppendUint32(b, uint32(r.SnapshotVersion))
	b = binary.LittleEndian.AppendUint64(b, r.ConfigurationIndex)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Size))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(r.Configuration)))
	return append(b, r.Configuration...)
}

func decodeInstall(f *codec.Reader, r *raft.InstallSnapshotRequest) {
	r.Term = f.Uint64()
	r.LastLogIndex = f.Uint64()
	r.LastLogTerm = f.Uint64()
	r.RPCHeader = decodeHeader(f)
	r.SnapshotVersion = raft.SnapshotVersion(f.Uint32())
	r.ConfigurationIndex = f.Uint64()
	r.Size = int64(f.Uint64())
	r.Configuration = bytes.Clone(f.Bytes(uint64(f.Uint32())))
	f.Require(r.Size >= 0)
}

func boolByte(v bool) byte {
	if v {
		return 1
	}
	return 0
}

// encodeAnswer makes the message that answers with what raft said. Where raft said only that it failed, the rest is
// zero.
func encodeAnswer(b []byte, k kind, said raft.RPCResponse) []byte {
	b = appendError(begin(b, k), said.Error)
	switch r := said.Response.(type) {
	case *raft.AppendEntriesResponse:
		return encodeAppended(b, r)
	case *raft.RequestVoteResponse:
		return encodeTermAnd(b, r.ProtocolVersion, r.Term, r.Granted)
	case *raft.RequestPreVoteResponse:
		return encodeTermAnd(b, r.ProtocolVersion, r.Term, r.Granted)
	case *raft.InstallSnapshotResponse:
		return encodeTermAnd(b, r.ProtocolVersion, r.Term, r.Success)
	}
	return b
}

func encodeTermAnd(b []byte, version raft.ProtocolVersion, term uint64, yes bool) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(version))
	b = binary.LittleEndian.AppendUint64(b, term)
	return append(b, boolByte(yes))
}

// decodeTermAnd reads what encodeTermAnd wrote.
func decodeTermAnd(f *codec.Reader, version *raft.ProtocolVersion, term *uint64, yes *bool) {
	*version = raft.ProtocolVersion(f.Uint32())
	*term = f.Uint64()
	*yes = f.Uint8() != 0
}

// remoteError is what the peer's raft answered. The connection it came by is as good as before.
type remoteError string

func (e remoteError) Error() string { return string(e) }

// decodeAnswer takes an answer apart that should be of the kind want. decode is not called if the peer's raft failed
// without saying more, nor if it may be nil.
func decodeAnswer(k, want kind, body []byte, decode func(*codec.Reader)) error {
	return decodeAnswerWith(new(codec.Reader), k, want, body, decode)
}

// decodeAnswerWith is decodeAnswer for a caller that keeps a reader.
func decodeAnswerWith(f *codec.Reader, k, want kind, body []byte, decode func(*codec.Reader)) error {
	if k != want {
		return fmt.Errorf("%w: a response of kind %d instead of %d", errMalformed, k, want)
	}
	*f = codec.NewReader(body)
	failed := string(readText(f))
	if decode != nil && (failed == "" || f.Len() > 0) {
		decode(f)
	}
	if err := bodyError(f, k); err != nil {
		return err
	}
	if failed != "" {
		return remoteError(failed)
	}
	return nil
}
