// Package objstore keeps named objects in an S3 bucket or in a directory.
package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"ayder/aof"
)

// What a Store reports besides failures.
var (
	ErrNotFound = errors.New("no such object")
	ErrExists   = errors.New("the object exists already")
	ErrArchived = errors.New("the object has been moved to a storage class that cannot be read")

	// ErrUnlisted is an ErrNotFound that only a listing vouches for: the store has refused to read the object, as it
	// would for a key that can read nothing.
	ErrUnlisted = fmt.Errorf("%w in the listing", ErrNotFound)

	// ErrUnavailable marks a transient failure: no connection, no answer in time, or a request to wait.
	ErrUnavailable = errors.New("the store is unavailable")
)

func unavailable(err error) error { return fmt.Errorf("%w: %w", ErrUnavailable, err) }

// Entry is an object in a listing.
type Entry struct {
	Name     string // without the folder
	Archived bool   // by its storage class, Get returns ErrArchived, unless somebody has thawed it for a while
}

// Store holds objects with names like folder/name; folders may be nested. Its methods block, may be called
// concurrently, and keep no slice. A call returns when its context ends, with that error, or when it makes no progress,
// with ErrUnavailable. A call that fails may still have had its effect, or have it later.
type Store interface {
	// Put stores an object, whole or not at all. With once, it returns ErrExists instead of replacing one. That may
	// be its own, if it has repeated a request whose answer was lost.
	Put(ctx context.Context, name string, data []byte, once bool) error
	// Get returns an object, ErrArchived, or ErrNotFound if the store itself says or lists that there is none.
	Get(ctx context.Context, name string) ([]byte, error)
	// GetRange is Get for n bytes from off on, or as many as there are. A negative off stands for the last n bytes.
	// It also returns the size of the whole object.
	GetRange(ctx context.Context, name string, off, n int64) (data []byte, size int64, err error)
	// List visits the objects in a folder that sort after a name, which may be empty, in any order. The folder must
	// have no folders in it: see Walk.
	List(ctx context.Context, folder, after string, visit func(Entry) error) error
	// Walk visits the objects in a folder and in all folders below it, in any order. "" is the whole store.
	Walk(ctx context.Context, folder string, visit func(Object) error) error
	// Delete removes an object, if it exists.
	Delete(ctx context.Context, name string) error

	// Expiry says when the store will delete an object by itself, or returns nil if it announces nothing.
	Expiry(ctx context.Context, name string) (*Expiry, error)
	// WalkOld is Walk for what the store keeps of the objects that were replaced or deleted.
	WalkOld(ctx context.Context, folder string, visit func(Version) error) error
	// DeleteOld removes such a version for good. Removing a marker brings back the version before it.
	DeleteOld(ctx context.Context, name, id string) error
}

// PartBytes is the size of the parts in which GetPart reads. Most objects of a backup are smaller, and so take one
// request.
const PartBytes = 4 << 20

// GetPart reads a large object piece by piece, from off on. If it returns exactly PartBytes, more may follow.
func GetPart(ctx context.Context, s Store, name string, off int64) ([]byte, error) {
	data, _, err := s.GetRange(ctx, name, off, PartBytes)
	return data, err
}

// Location is where a Store is, and how to reach it.
type Location struct {
	URL              string // s3://BUCKET[/PREFIX], or a directory
	Endpoint, Region string // without an endpoint, Amazon's for the region
	VirtualHost      bool   // the bucket's name goes into the host, also where that is not known to be needed

	AccessKey, SecretKey, SessionToken string

	CredentialsFile, Profile string // in place of those keys; the profile may be empty

	InstanceRole bool // ask the platform's metadata service for credentials

	// With InstanceRole, the token in this file is exchanged for credentials, by default at the store's own provider.
	WebIdentityFile, STSEndpoint string

	Names Names // zero: the backup's
}

// Names are the settings behind a Location, for errors: those that were given, or else those to give.
type Names struct {
	Endpoint, Region, VirtualHost string // flags or variables
	Keys                          string // the word in the credentials' flags and variables: "backup" or "tier"
}

func (l Location) names() Names {
	return cmp.Or(l.Names, Names{"--backup-endpoint", "--backup-region", "--backup-virtual-host", "backup"})
}

// IsBucket tells a bucket from a directory.
func IsBucket(url string) bool { return strings.HasPrefix(url, "s3://") }

// Open checks a location. It makes no request. Its directory and its file of credentials are on fsys.
func Open(fsys aof.FS, l Location) (Store, error) {
	switch {
	case IsBucket(l.URL):
		return openBucket(fsys, l, newTransport())
	case strings.Contains(l.URL, "://"):
		return nil, fmt.Errorf("%q is neither s3://BUCKET/PREFIX nor a directory", l.URL)
	}
	files := func(own aof.FS, _ string) aof.FS { return own }
	return directory{fsys, l.URL, files, newWorkers(), new(atomic.Bool)}, nil
}
