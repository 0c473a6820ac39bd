package archive

import "ayder/backup/objstore"

// On is the archive with another store.
func (a *Archive) On(store objstore.Store) *Archive { return &Archive{a.name, store, a.key} }

// StepsMin is how many steps follow a point of a small log.
const StepsMin = stepsMin

// ChunkBytes is the usual size of a blob.
const ChunkBytes = chunkBytes
