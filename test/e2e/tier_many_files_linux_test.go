package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/tier/parquetfile"
)

const (
	manyPartitions = 8
	manyFolder     = "many/abcdef"
	manyFirstMs    = 1_700_000_000_000
)

// File n has one message: that of partition n%8, with the value n, n milliseconds after the first.

func manyName(n uint64) string {
	return fmt.Sprintf("day=2024-01-%02d/%010d-abcdefgh.parquet", 1+n/5000, n)
}

func putFile(path string, data []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o600))
}

// evictMany makes a data directory and a store. The uploader would sync each file and read it back, so the test writes
// them itself, and logs their entries on a disk in memory.
func evictMany(t *testing.T, files uint64, dir, store string) {
	s := servertest.Start(t, servertest.Options{})
	c := s.Connect(t)
	testkit.Must(t, c.CreateTopic("many", manyPartitions))
	for p := range uint64(manyPartitions) {
		var lines strings.Builder
		for n := p; n < files; n += manyPartitions {
			fmt.Fprintf(&lines, `{"ts_ms":%d,"value":%d}`+"\n", manyFirstMs+n, n)
		}
		c.MustDo(t, "POST", fmt.Sprint("/broker/topics/many/produce-ndjson?envelope=1&partition=", p), lines.String())
	}
	c.Close()
	testkit.Must(t, s.Broker().AsLeader(func(call *broker.Call) error { return logMany(call, files, store) }))
	testkit.Must(t, s.Stop())
	for _, path := range s.Disk().Paths() {
		if data, isFile := s.Disk().Get(path); isFile {
			testkit.Must(t, putFile(filepath.Join(dir, strings.TrimPrefix(path, servertest.Dir)), data))
		}
	}
}

func logMany(call *broker.Call, files uint64, store string) error {
	b := call.Broker()
	if err := call.SetTierRule("many", &engine.TierSettings{}); err != nil {
		return err
	}
	id := b.Engine().Topic([]byte("many")).ID()
	var head *engine.Manifest
	next := engine.Manifest{
		Topic: id, Name: "many", Folder: manyFolder, Branch: b.Branch(), Ends: make([]engine.TierEnd, manyPartitions),
	}
	for n := range files {
		m := record.Record{TimeMs: manyFirstMs + n, Value: fmt.Append(nil, n)}
		p, path := n%manyPartitions, manyFolder+"/"+manyName(n)
		w := parquetfile.NewWriter(path, parquetfile.Limits{GroupBytes: 1 << 10, FileBytes: 1 << 10})
		added := w.Add(uint32(p), n/manyPartitions, b.NowMs(), &m)
		data, err := w.Close()
		if err = errors.Join(added, err, putFile(filepath.Join(store, path), data)); err != nil {
			return err
		}
		f := &engine.TierFile{Number: n, Name: manyName(n), Bytes: uint64(len(data)), Messages: 1, StoredMs: b.NowMs()}
		for _, end := range next.Ends {
			f.Parts = append(f.Parts, engine.TierPart{First: end.Offset, End: end})
		}
		part := &f.Parts[p]
		part.NewestMs, part.End.NewestMs = m.TimeMs, m.TimeMs
		part.End.Mark = engine.Mark{Offset: part.First + 1, Bytes: part.End.Bytes + uint64(m.Size())}
		next.Ends = slices.Clone(next.Ends)
		next.Ends[p] = part.End
		next.Next++
		next.Files++
		next.Bytes += f.Bytes
		if head, err = call.PutManifest(id, head, &next, f); err != nil {
			return err
		}
	}
	next.Evicted = files
	for _, end := range next.Ends {
		next.Local = append(next.Local, end.Mark)
	}
	_, err := call.PutManifest(id, head, &next, nil)
	return err
}

func TestSmallMemoryHoldsManyEvictedFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const limit = 128 * mib
	files := testkit.BriefOrLong[uint64](10_000, 100_000)
	store := t.TempDir()
	o := inGroup(t, proc.Options{Dir: t.TempDir(), Args: []string{"--tier-to", store}}, limit)
	evictMany(t, files, o.Dir, store)
	lost := files - 1 // only a listing of all files can find that out
	testkit.Must(t, os.Remove(filepath.Join(store, manyFolder, manyName(lost))))
	for _, o.Backend = range proc.Backends(t) {
		s := proc.Run(t, o)
		c := s.Connect(t)
		c.MustDo(t, "PUT", "/broker/topics/many/tier", `{"local_bytes":1}`) // the first such call starts the uploader
		awaitTier(t, s.Addr, "many", func(s tierStatus) bool {
			return s.Files == int(files) && s.MissingFiles == 1 && s.UnknownFiles == 0
		})
		sought := files * 7 / 9
		queries := map[uint64]string{3: "offset=0", sought: fmt.Sprint("from_ts_ms=", manyFirstMs+sought)}
		for first, query := range queries {
			var page testkit.Page
			target := fmt.Sprintf("/broker/consume/many/g/%d?encoding=b64&limit=100&%s", first%manyPartitions, query)
			testkit.Must(t, c.Call("GET", target, nil, &page))
			if len(page.Messages) == 0 {
				t.Errorf("%s gives nothing", target)
			}
			for i, m := range page.Messages {
				if n := first + uint64(i)*manyPartitions; string(m.ValueB64) != fmt.Sprint(n) {
					t.Fatalf("%s gives %q for %d", target, m.ValueB64, n)
				}
			}
		}
		target := fmt.Sprintf("/broker/consume/many/g/%d?offset=%d", lost%manyPartitions, lost/manyPartitions)
		if r, err := c.Get(target); err != nil || r.ErrorCode() != "storage_damaged" {
			t.Errorf("the lost file's message: %s, %v", &r, err)
		}
		c.MustProduce(t, "many", 0, []byte("more"))
		awaitTier(t, s.Addr, "many", func(s tierStatus) bool { return s.Files == int(files)+1 && s.LagMessages == 0 })
		files++
		mustHaveSurvived(t, s, limit)
		c.Close()
		testkit.Must(t, s.Kill())
	}
}
