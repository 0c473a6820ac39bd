package result

import (
	"encoding/json"
	"os"
)

// Facts are figures that are not runs of the load generator, by name, with a value for each round. The programs that
// suite runs hand theirs over in a file.
type Facts map[string][]float64

// Add appends values to a figure.
func (f Facts) Add(name string, values ...float64) { f[name] = append(f[name], values...) }

// Save writes the figures as JSON. Without a file name it does nothing.
func (f Facts) Save(file string) error {
	if file == "" {
		return nil
	}
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}
