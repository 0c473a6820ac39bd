package aoftest

import (
	"fmt"
	"io"
	"path/filepath"

	"ayder/aof"
)

// lockKey names a lock. Those of Lock and of LockDir are independent.
type lockKey struct {
	dir   string
	ofLog bool
}

// exclusive stands in MemFS.locks for a lock that is not shared.
const exclusive = -1

func (o *mount) Lock(dir string) (io.Closer, error) {
	if err := o.MakeDir(dir); err != nil {
		return nil, err
	}
	return o.take(lockKey{filepath.Clean(dir), true}, exclusive)
}

func (o *mount) LockDir(dir string, shared bool) (io.Closer, error) {
	if _, err := o.Stat(dir); err != nil {
		return nil, err
	}
	if shared {
		return o.take(lockKey{dir: filepath.Clean(dir)}, 1)
	}
	return o.take(lockKey{dir: filepath.Clean(dir)}, exclusive)
}

func (o *mount) take(key lockKey, holders int) (io.Closer, error) {
	if err := o.lock(); err != nil {
		return nil, err
	}
	m, life := o.m, o.m.life
	defer m.mu.Unlock()
	if holders == exclusive && m.locks[key] != 0 {
		return nil, fmt.Errorf("%s: %w", key.dir, aof.ErrLocked)
	}
	for m.locks[key] == exclusive {
		m.unlocked.Wait()
		if m.life != life {
			return nil, ErrCrashed
		}
	}
	m.locks[key] += holders
	return &memLock{m, key, holders, life}, nil
}

type memLock struct {
	m       *MemFS
	key     lockKey
	holders int // 0 once it is closed
	life    int
}

func (k *memLock) Close() error {
	k.m.mu.Lock()
	defer k.m.mu.Unlock()
	if k.life == k.m.life {
		k.m.locks[k.key] -= k.holders
		k.holders = 0
		k.m.unlocked.Broadcast()
	}
	return nil
}
