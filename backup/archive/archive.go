// Package archive is the continuous backup: it keeps a copy of a running log in an object store, and reads it back.
//
// An archive is one sequence of numbered steps. A step either adds frames to the log as the steps before have left it,
// or is a point, which lists a whole log. Each is written only if its number is free, and names the checksum of the one
// before, so two writers never mix. What does not fit into a step goes into blobs first. docs/FORMAT.md has the
// details, and docs/decisions/0028-continuous-backup.md the reasons.
//
// Step, point, marker and claim are the stored format's words. A point is what other systems call a snapshot or a full
// backup, and any other step an incremental one. A marker is an object whose name says that a step is a point. A claim
// is a step that fences the previous server off.
package archive

import (
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/crypto/chacha20poly1305"

	"ayder/aof"
	"ayder/backup/objstore"
	"ayder/internal/textfile"
)

const (
	chunkBytes     = 2 << 20   // of a blob before compression, unless one frame is larger
	inlineBytes    = 128 << 10 // new frames up to this size are part of their step, which saves a request
	stepsMin       = 512       // after a point, before their number is a reason for another
	listedPerStep  = 32 << 20  // bytes of the log; a larger one has larger points, and so more steps between them
	pointBytesMin  = 256 << 20 // of new frames, before their size is a reason for a point
	joinBytesMin   = 64 << 20  // of small blobs that any point may join
	readAheadBytes = 16 << 20  // of chunks, unless two are larger
	pointTries     = 5         // in one round, if files leave the log during the upload
	transfersMax   = 4         // requests at the same time
	objectBytesMax = 1 << 30   // after decompression
	keyBytesMin    = 32

	transferBytesMax = (transfersMax + 1) * chunkBytes // being put or sealed; a larger chunk goes alone

	roundsPerStoreCheck     = 10        // while there are new frames
	idleStoreCheckInterval  = time.Hour // otherwise
	auditRetriesPerInterval = 24        // after an audit has failed, and while uploads may be failing for lack of room
	garbageMax              = 20_000    // names that an audit keeps in memory; it lists again for more
	rereadsMax              = 50_000    // names that a period of the reread keeps in memory
	rereadsPerRound         = 16
	lastStepsTried          = 8 // steps from the end of a broken archive, to find one that can be read
	probeTriesMax           = 8
	sameTimeMs              = 10_000 // by which the wall's time and the log's may differ and still count as one

	flushPauseMin, flushPauseMax = 100 * time.Millisecond, time.Second
)

// ErrEmpty means that nothing was backed up there yet.
var ErrEmpty = errors.New("holds no backup")

var (
	errDamaged = errors.New("the backup is damaged")
	errHeader  = fmt.Errorf("%w: the object's header has changed", errDamaged)
	errEncoder = errors.New("its compressed bytes do not decode to the original")
	errKey     = fmt.Errorf("--backup-key-file holds the wrong key, or %w", errDamaged)
)

// unreadable tells bytes that are gone or wrong, in the store or in the log, from a request that has failed.
func unreadable(err error) bool {
	return errors.Is(err, errDamaged) || errors.Is(err, aof.ErrDamaged) ||
		errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrArchived)
}

// An object begins with magic, the version, and whether it is encrypted.
const (
	magic       = "AYDERARC"
	version     = 1
	headerBytes = len(magic) + 2
	plainHeader = magic + string(rune(version)) + "\x00"
)

// Archive is the destination of one continuous backup.
type Archive struct {
	name  string
	store objstore.Store
	key   cipher.AEAD // nil: objects are not encrypted
}

// Open returns the archive at a location. It makes no request. keyFile may be empty. That file, and all paths of the
// location, are on fsys.
func Open(fsys aof.FS, l objstore.Location, keyFile string) (*Archive, error) {
	store, err := objstore.Open(fsys, l)
	if err != nil || keyFile == "" {
		return &Archive{name: l.URL, store: store}, err
	}
	text, err := aof.ReadUpTo(fsys, keyFile, math.MaxInt64)
	if err != nil {
		return nil, fmt.Errorf("backup-key-file: %w", err)
	}
	text = bytes.TrimSpace(textfile.TrimBOM(text))
	if len(text) < keyBytesMin {
		return nil, fmt.Errorf("backup-key-file: %s must hold %d or more random characters", keyFile, keyBytesMin)
	}
	secret, err := hkdf.Key(sha256.New, text, nil, "ayder backup 1", chacha20poly1305.KeySize)
	if err != nil {
		return nil, err
	}
	key, err := chacha20poly1305.NewX(secret)
	return &Archive{name: l.URL, store: store, key: key}, err
}

// On is the archive with another store.
func (a *Archive) On(store objstore.Store) *Archive { return &Archive{a.name, store, a.key} }

// WithFS has a store that is a directory write through other file systems; see objstore.WithFS.
func (a *Archive) WithFS(files func(own aof.FS, dir string) aof.FS) *Archive {
	return a.On(objstore.WithFS(a.store, files))
}

// The coders' options are constant and valid.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder { return newEncoder(nil) })
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(objectBytesMax))
		return d
	})
)

func newEncoder(to io.Writer) *zstd.Encoder {
	e, _ := zstd.NewWriter(to, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true))
	return e
}

// decodeBuffers are for compress.
var decodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// compress appends a zstd frame to dst. It decodes that again, or a fault of the encoder would show only in a restore.
func compress(encode func(plain, dst []byte) []byte, plain, dst []byte) ([]byte, error) {
	all := encode(plain, dst)
	buffer := decodeBuffers.Get().(*[]byte)
	defer decodeBuffers.Put(buffer)
	var err error
	if *buffer, err = decoder().DecodeAll(all[len(dst):], (*buffer)[:0]); err != nil || !bytes.Equal(*buffer, plain) {
		return nil, errEncoder
	}
	return all, nil
}

// seal makes an object.
func (a *Archive) seal(name string, plain []byte) ([]byte, error) {
	object, err := compress(encoder().EncodeAll, plain, []byte(plainHeader))
	if err != nil {
		return nil, wrap(name, err)
	}
	return a.encrypt(name, object), nil
}

// encrypt does nothing without a key. It binds the object to its name, so nobody without the key can swap it for
// another.
func (a *Archive) encrypt(name string, object []byte) []byte {
	if a.key == nil {
		return object
	}
	nonce := make([]byte, a.key.NonceSize())
	rand.Read(nonce)
	head := append(append([]byte(magic), version, 1), nonce...)
	return a.key.Seal(head, nonce, object[headerBytes:], []byte(name))
}

// get fetches an object and undoes seal.
func (a *Archive) get(ctx context.Context, name string) ([]byte, error) {
	b, err := a.store.Get(ctx, name)
	if err == nil {
		b, err = a.unseal(name, b)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

func (a *Archive) unseal(name string, b []byte) (plain []byte, err error) {
	err = a.open(name, b, func(frame []byte) (err error) {
		plain, err = decoder().DecodeAll(frame, nil)
		return err
	})
	if err != nil {
		return nil, err
	}
	return plain, nil
}

// open checks an object's header, decrypts it, and has read decode its zstd frame. An error of read is damage.
func (a *Archive) open(name string, b []byte, read func(frame []byte) error) error {
	if len(b) <= headerBytes || string(b[:len(magic)]) != magic {
		return fmt.Errorf("%w: the object has no header", errDamaged)
	}
	if b[len(magic)] != version {
		return fmt.Errorf("%w: version %d of a continuous backup", aof.ErrVersion, b[len(magic)])
	}
	frame, err := a.decrypt(name, b[headerBytes:])
	if err == nil {
		if err = read(frame); err != nil {
			err = fmt.Errorf("%w: %w", errDamaged, err)
		}
	}
	switch encrypted := b[headerBytes-1] != 0; {
	case encrypted == (a.key != nil):
		return err
	case err == nil:
		return errHeader
	case encrypted:
		return errors.New("the backup is encrypted: give its key with --backup-key-file")
	}
	return errors.New("the backup is not encrypted: leave out --backup-key-file, or choose an empty destination")
}

// decrypt takes what follows the header.
func (a *Archive) decrypt(name string, body []byte) (frame []byte, err error) {
	if a.key == nil {
		return body, nil
	}
	n := a.key.NonceSize()
	if len(body) < n {
		return nil, fmt.Errorf("%w: the object is too short", errDamaged)
	}
	if frame, err = a.key.Open(nil, body[:n], body[n:], []byte(name)); err != nil {
		return nil, errKey
	}
	return frame, nil
}
