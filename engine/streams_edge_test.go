package engine

import "testing"

// Appends of a JSON stream are stored without the commas between them, so as bytes "1" and "2" would read "12".
func TestSalvagedStreamStaysJSONIfARenewalComesFirst(t *testing.T) {
	w := newWorld(t, Config{})
	path := []byte("s")
	shard, b := w.streamShard()
	spec := &StreamSpec{ContentType: JSONType, Sliding: true, TTLMs: 5000}
	if _, err := shard.Streams().Create(b, spec, &StreamWrite{Path: path, NowMs: w.now}); err != nil {
		t.Fatal(err)
	}
	w.commit()
	shard, b = w.streamShard()
	shard.Streams().Renew(b, path, w.now+1000)
	write := &StreamWrite{Path: path, Data: []byte("1"), ContentType: JSONType, NowMs: w.now + 1000}
	if _, err := shard.Streams().Append(b, write); err != nil {
		t.Fatal(err)
	}
	w.commit()
	v := NewSalvager(New(Config{}))
	if err := v.Apply(w.frame(len(w.frames))); err != nil {
		t.Fatal(err)
	}
	if got := v.Shard(0).Streams().Get(path).ContentType(); got != JSONType {
		t.Error("the stream has become", got)
	}
}
