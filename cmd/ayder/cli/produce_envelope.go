package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"ayder/broker"
)

// sendEnvelopes appends the n-th batch in one request per partition, because route=key would move lines without a key
// to other partitions. The lines of other partitions are left blank, so that line numbers in errors and idempotency
// keys stay those of the batch.
func (p *producer) sendEnvelopes(lines [][]byte, n int) (done int, err error) {
	if err := p.countPartitions(); err != nil {
		return 0, err
	}
	if p.partitions == 0 {
		return 0, fmt.Errorf("%w; give --partition", errNoPartitionCount)
	}
	var order []uint64
	var badLine error
	shares := map[uint64][][]byte{}
	for ; done < len(lines); done++ {
		if p.blank(lines[done]) {
			continue
		}
		var partition uint64
		if partition, badLine = p.partitionOf(lines[done], n); badLine != nil {
			break
		}
		if shares[partition] == nil {
			order, shares[partition] = append(order, partition), make([][]byte, len(lines))
		}
		shares[partition][done] = lines[done]
	}
	first := slices.IndexFunc(lines, func(line []byte) bool { return !p.blank(line) })
	for i, partition := range order {
		failed, err := p.sendPieces(shares[partition], n, url.Values{"partition": {strconv.FormatUint(partition, 10)}})
		if err != nil && len(order) > 1 && (i > 0 || failed > first) {
			err = partlyAppended{err, done, order[:i], partition}
		}
		if err != nil {
			return failed, err
		}
	}
	return done, badLine
}

// partlyAppended is the failure of a batch for several partitions: what is stored is not simply its first lines.
type partlyAppended struct {
	error
	lines    int      // of the batch
	complete []uint64 // partitions that have all their lines
	failed   uint64
}

// explain says what is stored, given how many lines came before the batch and before the request that failed.
func (e partlyAppended) explain(unit string, beforeBatch, beforeRequest int) error {
	return fmt.Errorf(
		"from %[7]s %[1]d of the input: %[2]w; of %[7]ss %[3]d to %[4]d, only those for partitions %[5]v "+
			"and those before %[7]s %[1]d for partition %[6]d were appended",
		beforeRequest+1, e.error, beforeBatch+1, beforeBatch+e.lines, e.complete, e.failed, unit)
}

// partitionOf places a line of the n-th batch by its key. Without a key it stays with the others of the partition that
// it came from, so that they keep their order. The rest of the line is left to the server.
func (p *producer) partitionOf(line []byte, n int) (uint64, error) {
	var e struct {
		Key       *string `json:"key"`
		KeyB64    []byte  `json:"key_b64"`
		Partition *int64  `json:"partition"`
	}
	err := json.Unmarshal(line, &e)
	wrongType, _ := errors.AsType[*json.UnmarshalTypeError](err)
	key := e.KeyB64
	switch {
	case line[0] == '[':
		return 0, errors.New("it is a JSON array; --envelope takes one object per line, or an array with --format json")
	case wrongType != nil && wrongType.Field != "":
		return 0, fmt.Errorf("its %s cannot be a JSON %s", wrongType.Field, wrongType.Value)
	case wrongType != nil:
		return 0, fmt.Errorf("it is a JSON %s; --envelope takes one object per line", wrongType.Value)
	case err != nil:
		return 0, fmt.Errorf("it is not a JSON message: %w", err)
	case key != nil:
	case e.Key != nil:
		key = []byte(*e.Key)
	case p.query.Has("key"):
		key = []byte(p.query.Get("key"))
	case e.Partition != nil:
		return uint64(*e.Partition) % p.partitions, nil
	default:
		return p.partitionInTurn(n), nil
	}
	return uint64(broker.PartitionOfKey(key, uint32(p.partitions))), nil
}
