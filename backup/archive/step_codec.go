package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"slices"
)

// The text of a point is several times as large as the list that it stands for. So it is written and read as a stream,
// and at most its compressed form is in memory whole.

// summedStep is a step with the sum of its object.
type summedStep struct {
	step
	sum string
}

// encode writes the first line of the step's object, a file at a time. w keeps its errors for later.
func (s step) encode(w io.Writer) {
	const end = "]}"
	files := s.Files
	s.Files = []file{}
	text, _ := json.Marshal(s) // numbers and strings only, and the files come last
	text = bytes.TrimSuffix(text, []byte(end))
	for i := range files {
		if i > 0 {
			text = append(text, ',')
		}
		one, _ := json.Marshal(&files[i])
		_, _ = w.Write(append(text, one...))
		text = text[:0]
	}
	_, _ = w.Write(append(text, end+"\n"...))
}

// sealStep makes the object of a step. A point has no inline chunk.
func (a *Archive) sealStep(s *step, inline []byte) (sealed []byte, sum string, err error) {
	name := stepName(s.Seq)
	if s.Point == nil {
		var plain bytes.Buffer
		s.encode(&plain)
		plain.Write(inline)
		sealed, err = a.seal(name, plain.Bytes())
		return sealed, sumOf(plain.Bytes()), err
	}
	out := bytes.NewBuffer(append(make([]byte, 0, int64(headerBytes)+listBytes(s.Files)), plainHeader...))
	hash, z := sha256.New(), newEncoder(out)
	s.encode(io.MultiWriter(hash, z))
	if err := z.Close(); err != nil {
		return nil, "", wrap(name, err)
	}
	made := object{s.Seq, digest(hash.Sum(nil)), true}
	if readFrame(bytes.NewReader(out.Bytes()[headerBytes:]), made.compare) != nil { // as in compress
		return nil, "", wrap(name, errEncoder)
	}
	return a.encrypt(name, out.Bytes()), made.sum.String(), nil
}

// listBytes is a little more than a point with these files takes after compression.
func listBytes(files []file) (bytes int64) {
	const fileBytes, chunkBytes = 48, 32
	for i := range files {
		bytes += fileBytes + chunkBytes*int64(len(files[i].Chunks))
	}
	return bytes
}

// getStep fetches a step; see decodeStep.
func (a *Archive) getStep(ctx context.Context, seq uint64, visit func(chunk)) (*summedStep, error) {
	first, err := a.getFirstPart(ctx, stepName(seq))
	if err != nil {
		return nil, wrap(stepName(seq), err)
	}
	s, bad, err := a.streamStep(ctx, seq, first, visit)
	return s, wrap(stepName(seq), cmp.Or(err, bad))
}

// streamStep is stream with decodeStep.
func (a *Archive) streamStep(
	ctx context.Context, seq uint64, first []byte, visit func(chunk),
) (s *summedStep, bad, err error) {
	bad, err = a.stream(ctx, stepName(seq), first, func(plain io.Reader) (err error) {
		s, err = decodeStep(plain, visit)
		return err
	})
	return s, bad, err
}

// decodeStep reads all of a step's object. If visit is not nil, it gets the chunks, and the result has no files.
func decodeStep(plain io.Reader, visit func(chunk)) (*summedStep, error) {
	var s summedStep
	hash := sha256.New()
	d := json.NewDecoder(io.TeeReader(plain, hash))
	err := decodeAround(d, &s.step, "files", func() error {
		var f file
		var c chunk
		err := decodeAround(d, &f, "chunks", func() error {
			c = chunk{}
			err := d.Decode(&c)
			if visit != nil {
				visit(c)
			} else {
				f.Chunks = append(f.Chunks, c)
			}
			return err
		})
		if visit == nil {
			f.Chunks = trimmed(f.Chunks)
			s.Files = append(s.Files, f)
		}
		return err
	})
	if err == nil {
		_, err = io.Copy(hash, plain)
	}
	s.sum = digest(hash.Sum(nil)).String()
	return &s, err
}

func ignoreChunk(chunk) {}

// decodeAround decodes a JSON object into v, except for its array of that name. It has element decode each of those.
func decodeAround(d *json.Decoder, v any, array string, element func() error) error {
	if t, err := d.Token(); t != json.Delim('{') {
		return cmp.Or(err, fmt.Errorf("%v in place of an object", t))
	}
	others := map[string]json.RawMessage{}
	for d.More() {
		t, err := d.Token()
		if key, _ := t.(string); key == array {
			err = decodeElements(d, element)
		} else if err == nil {
			var value json.RawMessage
			err = d.Decode(&value)
			others[key] = value
		}
		if err != nil {
			return err
		}
	}
	if _, err := d.Token(); err != nil {
		return err
	}
	text, _ := json.Marshal(others) // it has just been decoded
	return json.Unmarshal(text, v)
}

func decodeElements(d *json.Decoder, element func() error) error {
	if t, err := d.Token(); t == nil { // null is an empty array
		return err
	} else if t != json.Delim('[') {
		return fmt.Errorf("%v in place of an array", t)
	}
	for d.More() {
		if err := element(); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

// trimmed returns a list that is kept for long, without much spare capacity.
func trimmed(chunks []chunk) []chunk {
	if cap(chunks) > len(chunks)+len(chunks)/4+1 {
		return slices.Clone(chunks)
	}
	return chunks
}
