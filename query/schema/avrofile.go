package schema

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"ayder/query"
)

const (
	avroFileMagic = "Obj\x01"
	avroSyncBytes = 16
)

var errFileTooLarge = fmt.Errorf("it decompresses to over %d bytes", fileBytesMax)

// avroFileDecoder is the query.FileDecoder for Avro object container files. The decoder inside reads the records of the
// file that was split last.
//
//	"Obj" 1 | map of bytes: avro.schema, avro.codec | sync marker | blocks
//	block:  number of records | size | the records, compressed | sync marker
type avroFileDecoder struct {
	*avroDecoder
	unpacked bytes.Buffer
	records  [][]byte
	inflater io.Reader
	zstd     *zstd.Decoder
	split    int // the work of Split
}

// Decode takes a file with one record.
func (d *avroFileDecoder) Decode(b []byte, dst []query.Value) error {
	records, decoder, err := d.Split(b)
	if err != nil {
		return err
	}
	if len(records) != 1 {
		return undecodable("the Avro file has %d records; joins and pipelines take one per message", len(records))
	}
	return decoder.Decode(records[0], dst)
}

// Work implements query.Decoder.
func (d *avroFileDecoder) Work() int { return d.split + d.avroDecoder.Work() }

// Split implements query.FileDecoder.
func (d *avroFileDecoder) Split(b []byte) ([][]byte, query.Decoder, error) {
	d.work = 0
	d.unpacked.Reset()
	err := d.read(&avroWalk{b: b})
	d.split, d.work = d.work+d.unpacked.Len(), 0
	if err != nil {
		return nil, nil, undecodable("the Avro file: %v", err)
	}
	return d.records, d.avroDecoder, nil
}

func (d *avroFileDecoder) read(file *avroWalk) error {
	text, codec, sync := fileHeader(file)
	if sync == nil {
		return errors.New("it has no object container file header")
	}
	w, ok := d.writers[writerKey{text: string(text)}]
	if !ok {
		w = d.remember(writerKey{text: string(text)}, text)
	}
	d.given = w.program
	if w.err != nil {
		return w.err
	}
	var records int64
	for file.pos < len(file.b) {
		at := file.pos
		count, _ := file.long()
		block, ok := file.bytes()
		if marker, _ := file.take(avroSyncBytes); !ok || count < 0 || !bytes.Equal(marker, sync) {
			return fmt.Errorf("the block at byte %d is truncated or damaged", at)
		}
		if count > fileRecordsMax-records {
			return fmt.Errorf("it has over %d records", fileRecordsMax)
		}
		records += count
		if err := d.unpack(string(codec), block); err != nil {
			return err
		}
	}
	return d.cut(int(records))
}

// fileHeader reads up to the first block. sync is nil if the header is malformed.
func fileHeader(file *avroWalk) (schema, codec, sync []byte) {
	magic, _ := file.take(len(avroFileMagic))
	for ok := string(magic) == avroFileMagic; ok; {
		var count int64
		if count, ok = file.block(); ok && count == 0 {
			sync, _ = file.take(avroSyncBytes)
			break
		}
		for ; ok && count > 0; count-- {
			key, hasKey := file.bytes()
			value, hasValue := file.bytes()
			ok = hasKey && hasValue
			switch string(key) {
			case "avro.schema":
				schema = value
			case "avro.codec":
				codec = value
			}
		}
	}
	return schema, codec, sync
}

// unpack adds a block's content to d.unpacked.
func (d *avroFileDecoder) unpack(codec string, block []byte) error {
	bytesLeft := fileBytesMax - d.unpacked.Len()
	var r io.Reader = bytes.NewReader(block)
	switch codec {
	case "", "null":
	case "deflate":
		if d.inflater == nil {
			d.inflater = flate.NewReader(r)
		} else if err := d.inflater.(flate.Resetter).Reset(r, nil); err != nil {
			return err
		}
		r = d.inflater
	case "zstandard":
		if d.zstd == nil { // without concurrency it starts no goroutine, and needs no Close
			d.zstd, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(fileBytesMax))
		}
		if err := d.zstd.Reset(r); err != nil {
			return err
		}
		r = d.zstd
	case "snappy":
		content, err := d.unsnap(block, bytesLeft)
		if err != nil {
			return err
		}
		r = bytes.NewReader(content)
	default:
		return fmt.Errorf("its codec is %.40q; want null, deflate, snappy or zstandard", codec)
	}
	n, err := d.unpacked.ReadFrom(io.LimitReader(r, int64(bytesLeft)+1))
	if n > int64(bytesLeft) {
		return errFileTooLarge
	}
	return err
}

// unsnap unpacks a Snappy block, which ends with the CRC-32 of its content.
func (d *avroFileDecoder) unsnap(block []byte, bytesLeft int) ([]byte, error) {
	end := max(0, len(block)-crc32.Size)
	size, _ := snappy.DecodedLen(block[:end])
	if size > bytesLeft {
		return nil, errFileTooLarge
	}
	d.work += size // it is allocated even if the block is damaged
	content, err := snappy.Decode(nil, block[:end])
	if err == nil && crc32.ChecksumIEEE(content) != binary.BigEndian.Uint32(block[end:]) {
		err = errors.New("a block has a wrong checksum")
	}
	return content, err
}

// cut finds where each record ends, which only reading it tells.
func (d *avroFileDecoder) cut(count int) error {
	w := &d.walk
	w.begin(d.unpacked.Bytes(), nil)
	d.records = d.records[:0]
	for i := range count {
		start := w.pos
		if !w.value(d.given.writer.root, nil) {
			return fmt.Errorf("record %d does not fit its schema", i)
		}
		d.records = append(d.records, w.b[start:w.pos])
	}
	if w.pos != len(w.b) {
		return fmt.Errorf("%d bytes follow its last record", len(w.b)-w.pos)
	}
	return nil
}
