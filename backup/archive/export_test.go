package archive

// StepsMin is how many steps follow a point of a small log.
const StepsMin = stepsMin

// ChunkBytes is the usual size of a blob.
const ChunkBytes = chunkBytes

// Chunks is the length of the list that the Writer has in memory.
func (w *Writer) Chunks() int { return w.newest.chunkCount }
