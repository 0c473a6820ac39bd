package plain

import (
	"cmp"
	"errors"
	"io"
	"strconv"
	"strings"

	"ayder/aof"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
)

// pieceNameMax limits name@id of a file of the log.
const pieceNameMax = 128

// Backup exposes the log as files. Both methods may block, and may be called from any goroutine.
type Backup interface {
	// Contents is the list of files, for encoding/json. After aof.ErrBusy it may be asked again.
	Contents() (any, error)
	// ReadPiece reads from a file of the list: aof.ErrNotFound if that was rewritten or dropped, io.EOF past its end.
	ReadPiece(name, id string, p []byte, off int64) (int, error)
}

// ListFiles answers with the files of this node's log.
func ListFiles(r *Request) (list any, err error) {
	if r.Server.Backup == nil {
		return nil, wire.ErrNotFound
	}
	err = r.Offload(func(broker.Reader) (err error) {
		switch list, err = r.Server.Backup.Contents(); {
		case errors.Is(err, aof.ErrBusy):
			return problem.Overloaded.With("%v", err)
		case err != nil:
			return problem.Damaged.With("%v", err)
		}
		return nil
	})
	return list, err
}

// ReadFile answers with bytes of a file. The client names it as the list did; nothing that it sends becomes a path.
func ReadFile(r *Request) (any, error) {
	name, id, _ := strings.Cut(r.Path["piece"], "@")
	offset, err := strconv.ParseInt(cmp.Or(r.Query["offset"], "0"), 10, 64)
	switch {
	case name == "" || id == "" || len(r.Path["piece"]) > pieceNameMax:
		return nil, wire.ErrBadPath.With("specify a listed file as name@id")
	case strings.Trim(name, "0123456789abcdefghijklmnopqrstuvwxyz-.") != "":
		return nil, wire.ErrBadPath.With("%q is not a file name", name)
	case strings.Trim(id, "0123456789abcdef") != "":
		return nil, wire.ErrBadPath.With("%q is not a file id", id)
	case r.Server.Backup == nil:
		return nil, wire.ErrNotFound
	case err != nil:
		return nil, wire.ErrBadParameter.With("offset must be a byte position")
	}
	answer := Response{Status: 200, ContentType: "application/octet-stream"}
	err = r.Offload(func(broker.Reader) error {
		b := make([]byte, r.number("max_bytes", wire.PageBytes))
		n, err := r.Server.Backup.ReadPiece(name, id, b, offset)
		switch {
		case errors.Is(err, aof.ErrNotFound):
			return wire.ErrPieceGone.With("the file is no longer part of the log: %v", err)
		case errors.Is(err, io.EOF):
			return problem.OffsetOutOfRange.With("%s@%s has no committed data at byte %d", name, id, offset)
		case err != nil:
			return problem.Damaged.With("%v", err)
		}
		answer.Body = b[:n]
		return nil
	})
	return answer, err
}
