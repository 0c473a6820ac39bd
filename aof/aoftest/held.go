package aoftest

import (
	"errors"

	"ayder/aof"
)

var errLinked = errors.New("the file has another name")

// heldFile implements aof.Held. Unlike other open files, it keeps its space after it has lost its name.
type heldFile struct{ *memFile }

func (o *mount) Hold(path string) (aof.Held, error) {
	opened, err := o.Open(path, aof.ReadOnly)
	if err != nil {
		return nil, err
	}
	f := opened.(*memFile)
	if err := f.lock(); err != nil {
		return nil, err
	}
	defer f.m.mu.Unlock()
	f.m.held[f.n] = true
	return heldFile{f}, nil
}

func (f heldFile) Alone() (bool, error) {
	if err := f.lock(); err != nil {
		return false, err
	}
	defer f.m.mu.Unlock()
	if f.m.named(f.n) {
		return false, errLinked
	}
	return f.m.opened[f.n] == 1, nil
}

func (f heldFile) Close() error {
	if f.lock() != nil {
		return nil
	}
	if !f.m.named(f.n) {
		f.m.traffic.BackgroundBytes += f.n.data.size
	}
	delete(f.m.held, f.n)
	f.m.mu.Unlock()
	return f.memFile.Close()
}
