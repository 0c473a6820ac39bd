//go:build sim

package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	"ayder/client"
)

// filterTable has a pipeline copy the even rows of a compacted topic into another. In the end, on each node, that has
// the rows which the same query finds in the input, and those of the model.
func (w *writer) filterTable(name string) {
	const output = "even-rows"
	filter := fmt.Sprintf("SELECT _key, n AS id FROM %q WHERE n %% 2 = 0", w.named(name))
	queries := []string{filter, fmt.Sprintf("SELECT _key, id FROM %q", output)}
	s := w.site
	s.do("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d,"compact":true}`, output, 1+rand.N(3)))
	s.do("POST", "/broker/topics/"+output+"/compaction", `{"compact":true,"tombstone_ms":1500,"max_lag_ms":10000}`)
	s.awaitVersion()
	s.do("POST", "/broker/pipelines", fmt.Sprintf(`{"name":"even","into":%q,"sql":%q}`, output, filter))
	// So the indexes that answer in the end have followed their topics, at times after tombstones have gone.
	s.every(pick(time.Second, 20*time.Second), "even-reader", func(*client.Client) error {
		_, err := pick(s.members...).view().idsByKey(pick(queries...))
		return err
	})
	s.atEnd("the filtered table", func() error {
		want := w.now.topics[name].evenRows()
		for _, n := range s.members {
			for _, query := range queries {
				if got, err := n.view().idsByKey(query); err != nil || (!maps.Equal(got, want) && !w.repaired) {
					return cmp.Or(err, fmt.Errorf("on %s, %s gives %v, want %v", n.name, query, got, want))
				}
			}
		}
		return nil
	})
}

// evenRows has the id of each key's newest message, if that is even and no tombstone.
func (t *topic) evenRows() map[string]int {
	newest := map[string]*message{}
	for _, p := range t.partitions {
		for _, m := range p.messages {
			if newest[m.key] == nil || newest[m.key].id < m.id {
				newest[m.key] = m
			}
		}
	}
	rows := map[string]int{}
	for key, m := range newest {
		if !m.null && m.id%2 == 0 {
			rows[key] = m.id
		}
	}
	return rows
}

func (v view) idsByKey(query string) (map[string]int, error) {
	var answer struct {
		Rows []struct {
			Key string `json:"_key"`
			ID  int
		}
	}
	err := call(v.client, "POST", "/broker/sql", fmt.Sprintf(`{"sql":%q}`, query), &answer)
	ids := map[string]int{}
	for _, row := range answer.Rows {
		if _, twice := ids[row.Key]; twice {
			v.found("%s has two rows of the key %s", query, row.Key)
		}
		ids[row.Key] = row.ID
	}
	return ids, err
}
