package archive

// StepsMin is how many steps follow a point of a small log.
const StepsMin = stepsMin

// ChunkBytes is the usual size of a blob.
const ChunkBytes = chunkBytes
