package peers

import (
	"fmt"
	"os"
	"path/filepath"
)

// IggyToken logs in to the server that Iggy describes, in the form of ayder-bench's -token.
const IggyToken = iggyUser + ":" + iggyPassword

const iggyUser, iggyPassword = "bench", "bench"

// iggyConfig switches off the other protocols, whose ports are fixed, and the log line for each connection.
const iggyConfig = `tcp.address = %q
http.enabled = false
quic.enabled = false
websocket.enabled = false
system.path = %q
system.logging.level = "warn"
`

// iggySynced needs both settings. With the first alone, Iggy answers from memory until 1,024 messages have gathered.
const iggySynced = `system.partition.enforce_fsync = true
system.partition.messages_required_to_save = 1
`

// Iggy is an Apache Iggy server. If synced, it syncs the messages and then the index before it answers a request.
func Iggy(binary, addr, dir string, synced bool) (Spec, error) {
	name, file := "iggy", filepath.Join(dir, "iggy.toml")
	text := fmt.Sprintf(iggyConfig, addr, filepath.Join(dir, "data"))
	if synced {
		name, text = "iggy-synced", text+iggySynced
	}
	env := []string{"IGGY_CONFIG_PATH=" + file, "IGGY_ROOT_USERNAME=" + iggyUser, "IGGY_ROOT_PASSWORD=" + iggyPassword}
	spec := Spec{Name: name, Addr: addr, Argv: []string{binary}, Env: env, Ready: connects}
	return spec, os.WriteFile(file, []byte(text), 0o600)
}
