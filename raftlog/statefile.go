package raftlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"ayder/aof"
)

const (
	stateName   = "raft.state"
	reserveName = "raft.reserve" // the second copy

	checksumLineBytes = 9
)

var (
	castagnoli  = crc32.MakeTable(crc32.Castagnoli)
	errChecksum = errors.New("checksum mismatch")
)

// stateFile is the state's two copies on disk. One goroutine writes at a time.
//
// The state on disk is text: a checksum in hexadecimal, a newline, JSON, and spaces as padding to a fixed size.
//
// A full disk must not keep a node from voting: without a leader nobody could delete anything. So the state is stored
// twice, and the two files are overwritten in place, one after the other. That needs no space, and a crash tears one of
// them at most.
type stateFile struct {
	fsys aof.FS
	dir  string
	torn bool         // only the reserve is whole
	took atomic.Int64 // nanoseconds that a write takes; read by whoever sets timeouts
}

// HasState reports whether dir belongs to a node of a cluster.
func HasState(fsys aof.FS, dir string) (bool, error) {
	f, err := fsys.Open(filepath.Join(dir, stateName), aof.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("raftlog: %w", err)
	}
	return true, f.Close()
}

// VerifyState tells why the node of dir cannot start from its state, nil if it can.
func VerifyState(fsys aof.FS, dir string) error {
	s, err := (&stateFile{fsys: fsys, dir: dir}).read()
	if err == nil && s.Contradicted != 0 {
		return contradictionError(s.Contradicted)
	}
	return err
}

// read returns the state; the error wraps fs.ErrNotExist if there is none.
func (f *stateFile) read() (state, error) {
	s, err := f.readCopy(stateName)
	if errors.Is(err, errChecksum) || errors.Is(err, aof.ErrDamaged) {
		if reserve, err := f.readCopy(reserveName); err == nil {
			f.torn = true
			return reserve, nil
		}
		err = fmt.Errorf("%w; remove this node from the cluster and add it again with an empty directory", err)
	}
	return s, err
}

func (f *stateFile) readCopy(name string) (state, error) {
	b, err := aof.ReadFile(f.fsys, filepath.Join(f.dir, name))
	if err != nil {
		return state{}, err
	}
	return decodeState(b)
}

// sync makes both copies durable as they are. A killed process or a copy may have left them unsynced, and then a power
// cut could undo both what was read from them and a later write in place.
func (f *stateFile) sync() error {
	for _, name := range [2]string{reserveName, stateName} {
		file, err := f.fsys.Open(filepath.Join(f.dir, name), aof.ReadOnly)
		if err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// write makes s durable. The copy that is known to be whole is overwritten last.
func (f *stateFile) write(s *state) error {
	b, err := encodeState(s)
	if err != nil {
		return err
	}
	names := [2]string{reserveName, stateName}
	if f.torn {
		names = [2]string{stateName, reserveName}
	}
	var took [2]time.Duration
	for i, name := range names {
		began := time.Now()
		f.torn = name == stateName
		if err := aof.Overwrite(f.fsys, filepath.Join(f.dir, name), b); err != nil {
			return err
		}
		took[i] = time.Since(began)
	}
	f.torn = false
	f.took.Store(int64(2 * min(took[0], took[1]))) // one slow sync does not make a slow disk
	return nil
}

func decodeState(b []byte) (s state, err error) {
	sum, body, ok := bytes.Cut(b, []byte("\n"))
	if !ok || fmt.Sprintf("%08x", crc32.Checksum(body, castagnoli)) != string(sum) {
		return s, errChecksum
	}
	if err := json.Unmarshal(body, &s); err != nil {
		return s, err
	}
	if s.Format != 1 {
		return s, fmt.Errorf("format %d, this program reads 1", s.Format)
	}
	return s, nil
}

func encodeState(s *state) ([]byte, error) {
	body, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return nil, err
	}
	size := stateBytesMin
	for size < checksumLineBytes+len(body) {
		size *= 4
	}
	body = append(body, bytes.Repeat([]byte{' '}, size-checksumLineBytes-len(body))...)
	return append(fmt.Appendf(nil, "%08x\n", crc32.Checksum(body, castagnoli)), body...), nil
}
