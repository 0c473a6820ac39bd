package archive

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
)

// A terabyte has half a million objects, so they are kept in memory as numbers, and named only for a request.

// digest is a sum: the first half of a SHA-256.
type digest [sha256.Size / 2]byte

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest(sum[:])
}

func sumOf(b []byte) string { return digestOf(b).String() }

func (d digest) String() string { return hex.EncodeToString(d[:]) }

// MarshalText implements encoding.TextMarshaler.
func (d digest) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, d[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *digest) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(d)) {
		return fmt.Errorf("%.40q is no sum", text)
	}
	_, err := hex.Decode(d[:], text)
	return err
}

// object is a step or a blob.
type object struct {
	seq    uint64
	sum    digest // of its bytes, or of the chunk among them; zero if that is not known
	isStep bool
}

// parseObject reads a name in a listing. ok is false for any other file, such as an unfinished one.
func parseObject(folder, name string) (o object, ok bool) {
	if o.seq, ok = numberOf(name); !ok {
		return o, false
	}
	rest := name[numberDigits:]
	if o.isStep = folder == steps; o.isStep {
		return o, rest == ""
	}
	ok = rest != "" && rest[0] == '-' && o.sum.UnmarshalText([]byte(rest[1:])) == nil
	return o, ok
}

func (o object) name() string {
	if o.isStep {
		return stepName(o.seq)
	}
	return blobs + "/" + number(o.seq) + "-" + o.sum.String()
}

// objectID is a hash of an object's name. Among a million objects, two have the same in one of 36 million archives.
// An audit would then keep one that is garbage, or miss the loss of one, but never delete one that is needed.
type objectID uint64

func (o object) id() objectID {
	const goldenRatio = 0x9e3779b97f4a7c15 // which spreads consecutive numbers evenly
	id := o.seq * goldenRatio
	if !o.isStep {
		id ^= binary.LittleEndian.Uint64(o.sum[:])
	}
	return objectID(id)
}

// objectSet is sorted, and has no id twice.
type objectSet []objectID

// newObjectSet takes ids over.
func newObjectSet(ids []objectID) objectSet {
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (s objectSet) find(o object) (i int, found bool) { return slices.BinarySearch(s, o.id()) }

func (s objectSet) has(o object) bool { return s.hasID(o.id()) }

func (s objectSet) hasID(id objectID) bool {
	_, found := slices.BinarySearch(s, id)
	return found
}

// objects yields all that a restore of s reads. A step may come twice.
func (s *state) objects() iter.Seq[object] {
	return func(yield func(object) bool) {
		for i := range s.Files {
			for _, c := range s.Files[i].Chunks {
				if !yield(c.object()) {
					return
				}
			}
		}
		for _, step := range s.sums {
			if !yield(step.object()) {
				return
			}
		}
	}
}

func (s *state) objectSet() objectSet {
	ids := make([]objectID, 0, s.chunkCount+len(s.sums))
	for o := range s.objects() {
		ids = append(ids, o.id())
	}
	return newObjectSet(ids)
}
